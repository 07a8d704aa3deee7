#!/usr/bin/env bash
# Writes three meshes into an archive, with as many kinds of stored value as a script can produce:
#
#   peer-1 … peer-3   objects, tables, streams, actors, jobs and settings. Only peer-3 is killed
#   backup            two snapshots of that mesh, with its keys and credentials
#   notes             the ids, tokens and times that the tests need
#   zones             six members in three zones, the smallest mesh whose layout has the balanced rule
#   recovered         the survivor of a disaster recovery
#
# Run it once: make-0.6.0.sh SHOAL PROGRAM tests/released/mesh-0.6.0.tar.gz
# SHOAL is the binary of that release, and PROGRAM is tests/upgrade/shipped_actor.rs built with it. `python3` needs that
# release's package and pyspark-client. The script also uses cc, curl, jq and openssl.
set -euo pipefail
binary=$(realpath "$1") program=$(realpath "$2") archive=$(realpath -m "$3")
skewed_clock=$(realpath "$(dirname "$0")/../skewed_clock.c")
work=$(mktemp -d)
trap 'jobs -p | xargs -r kill -KILL; wait; rm -rf "$work"' EXIT
cd "$work"
mkdir notes && ln -s "$program" program
unset SHOAL_INVITE SHOAL_KEY SHOAL_DIR
export HOME=$work SHOAL_SECRET="a secret that only the tests know"
declare -A processes
forever=36500d

shoal() { "$binary" "$@"; }
is() { [ "$("${@:2}" 2>/dev/null | tail -1)" = "$1" ]; }
answers() { is "$1" shoal sql --format csv "$2"; }
has() { shoal "${@:2}" --json 2>/dev/null | jq -e "$1"; }
http() { curl -fsS --noproxy '*' -H 'x-shoal: 1' -H 'accept: application/json' "http://$SHOAL_PEER/v1/$1" "${@:2}"; }
announced() { jq -r "$2" "$1/peer.json"; }

wait_for() {
    local deadline=$((SECONDS + 180))
    until "$@" >/dev/null; do
        [ $SECONDS -lt $deadline ] || { echo "error: timed out waiting for: $*" >&2 && exit 1; }
        sleep 0.3
    done
}

# start_peer FOLDER OPTION...
start_peer() {
    rm -f "$1/peer.json"
    "$binary" up --dir "$1" --name "${1##*/}" --no-mdns --slots 4 --listen 127.0.0.1:0 --gateway 127.0.0.1:0 "${@:2}" \
        </dev/null >>log 2>&1 &
    processes[$1]=$!
    wait_for test -s "$1/peer.json"
}

# start_mesh PREFIX ZONES OPTION...: starts one peer for each letter of ZONES, and directs commands to the first.
start_mesh() {
    local number place=()
    [ -d "${1}1" ] || place=(--new)
    for number in $(seq ${#2}); do
        start_peer "$1$number" --zone "${2:number-1:1}" "${place[@]}" "${@:3}"
        place=(--join "$(announced "${1}1" '[.listen] | flatten[0]')")
    done
    SHOAL_PEER=$(announced "${1}1" .gateway)
    export SHOAL_PEER
    wait_for has "(.layout.members | length) == ${#2} and (.layout.joint | not)" status
    wait_for shoal health
}

# stop_peers SIGNAL FOLDER...
stop_peers() {
    local folder
    for folder in "${@:2}"; do kill "-$1" "${processes[$folder]}"; done
    for folder in "${@:2}"; do wait "${processes[$folder]}" || true; done
}

# s3 METHOD PATH CURL_OPTION...
s3() {
    curl -fsS --noproxy '*' --aws-sigv4 aws:amz:us-east-1:s3 -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
        --user "$(jq -r '.access_key_id + ":" + .secret_access_key' notes/admin.json)" \
        -X "$1" "$(announced peer-1 .faces.s3)/$2" "${@:3}"
}

# Runs 40 days in the past. The next start finds these jobs expired, and keeps only the tombstones of their requests.
store_expired_jobs() {
    shoal sql "CREATE TABLE shop.loads (n BIGINT)"
    shoal sql --request-id old-plain "INSERT INTO shop.loads VALUES (1)"
    http 'sql?request_id=old-parameters' -d '{"sql": "INSERT INTO shop.loads VALUES ($1)", "params": [2]}'
    printf 'b\na\nb\n' | shoal put - files/words.txt
    shoal run --request-id old-program --input files/words.txt --map 'tr a-z A-Z' --reduce uniq --output files/old/
}

store_settings() {
    for setting in repair-delay=16h site-repair-rate=8MiB peer-repair-rate=16MiB auto-vacuum=off; do
        shoal settings "--$setting"
    done
    shoal placement balanced
    shoal weight 200 peer-2
    shoal key new admin --admin --json >notes/admin.json
    shoal key new reader --bucket shop --read-only --expires $forever --json >notes/reader.json
    shoal key new writer --bucket shop --bucket live --exec --json >notes/writer.json
    shoal credentials add lake s3://lake access_key_id=example secret_access_key=example endpoint=http://127.0.0.1:9
    shoal cert --pin >notes/pin
    shoal bucket set single --copies 1
    shoal bucket set quick --copies 2 --synced 1
    shoal bucket set kept --history $forever
    shoal bucket set team --quota 1MiB --expire-uploads 30d
    shoal bucket set team --expire $forever --prefix tmp/
}

store_objects() {
    echo small | shoal put - files/inline.txt --md5
    seq 3000 | shoal put - files/chunked.txt
    echo quick | shoal put - quick/a.txt
    echo team | shoal put - team/tmp/a.txt
    # A chunk of full size, with one replica.
    head -c 17000000 /dev/zero | shoal put - single/zeros.bin
    printf 'zip;city\n01067;Dresden\n53111;Bonn\n' >places.csv
    shoal put places.csv files/places.csv --read "delim => ';', types => {'zip': 'VARCHAR'}"
    echo first | shoal put - files/log.txt --id 00000000000000000000000000000001
    echo second | shoal append files/log.txt --id 00000000000000000000000000000002
    echo gone | shoal put - files/gone.txt
    shoal rm files/gone.txt
    echo gone | shoal put - files/gone-by-id.txt --id 00000000000000000000000000000003
    shoal rm files/gone-by-id.txt --id 00000000000000000000000000000004

    # Old versions of each kind, and a delete marker.
    for word in one two three; do echo $word | shoal put - kept/note.txt; done
    for _ in 1 2; do shoal put places.csv kept/places.csv --read "delim => ';', types => {'zip': 'VARCHAR'}"; done
    echo deleted | shoal put - kept/deleted.txt
    shoal rm kept/deleted.txt
    for text in old new; do s3 PUT kept/page.html -H 'content-type: text/html' -H "x-amz-meta-age: $text" -d $text; done

    s3 PUT web
    s3 PUT web/folder/ -d ''
    s3 PUT web/page.html -H 'content-type: text/html' -H 'cache-control: max-age=60' -H 'x-amz-meta-author: ada' \
        -H 'x-amz-tagging: team=blue' -H 'x-amz-checksum-crc32: NhCmhg==' -d hello
    local cors='<CORSConfiguration><CORSRule><AllowedOrigin>https://app.example</AllowedOrigin>'
    cors+='<AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>'
    s3 PUT 'web?cors=' -H "content-md5: $(printf %s "$cors" | openssl md5 -binary | base64)" -d "$cors"
    for name in whole unfinished; do
        upload=$(s3 POST "web/$name.bin?uploads=" -H 'x-amz-meta-author: ada' | sed -n 's/.*<UploadId>\([^<]*\).*/\1/p')
        s3 PUT "web/$name.bin?partNumber=1&uploadId=$upload" -d part
        [ $name = unfinished ] || s3 POST "web/$name.bin?uploadId=$upload" -d "<CompleteMultipartUpload><Part>
            <PartNumber>1</PartNumber><ETag>$(printf part | md5sum | cut -c-32)</ETag></Part></CompleteMultipartUpload>"
    done
    echo "$upload" >notes/upload
}

store_tables() {
    shoal sql "CREATE TABLE shop.stock AS SELECT 10 AS n; CREATE TABLE shop.sold AS SELECT 0 AS n;
        BEGIN; UPDATE shop.stock SET n = n - 3; UPDATE shop.sold SET n = n + 3; COMMIT;
        CREATE VIEW shop.total AS SELECT stock.n + sold.n AS n FROM shop.stock, shop.sold;
        CREATE MACRO shop.gross(net) AS net * 2;
        CREATE TABLE shop.dropped AS SELECT 5 AS n; DROP TABLE shop.dropped"
    shoal sql 'CREATE FUNCTION shop.shout(word TEXT) RETURNS TEXT LANGUAGE python AS $$ return word.upper() $$'
    python3 -c 'import shoal; shoal.connect().register(lambda n: n + 1, "shop.next", parameters=["BIGINT"], returns="BIGINT")'

    # A client keeps its SQL session. This one has an open transaction.
    local session='' statement
    for statement in "SET TimeZone = 'Asia/Tokyo'" "USE shop" "SET VARIABLE answer = 42" \
        "CREATE TEMP MACRO twice(n) AS n * 2" "BEGIN" "INSERT INTO shop.loads VALUES (100)"; do
        session=$(http sql -d "$(jq -n --arg sql "$statement" --arg session "$session" '$ARGS.named')" | jq -r .session)
        [[ $statement != CREATE* ]] || echo "$session" >notes/session
    done
    echo "$session" >notes/session-in-transaction

    SPARK_REMOTE="$(announced peer-1 .faces.spark)" python3 - <<'PYTHON'
import os
from pyspark.sql import SparkSession

spark = SparkSession.builder.getOrCreate()
spark.conf.set("spark.connect.session.manager.defaultSessionTimeout", "24h")
spark.sql("CREATE TEMP VIEW numbers AS SELECT * FROM range(5)")
# It is too large for the head of the session.
spark.createDataFrame([(n,) for n in range(3000)], "n long").createTempView("local")
with open("notes/spark-session", "w") as note:
    print(spark.session_id, file=note)
# An orderly exit would end the session.
os._exit(0)
PYTHON
}

store_streams() {
    printf 'n\n1\n2\n' | shoal put - inbox/a.csv
    printf 'n\n3\nbad\n' | shoal put - inbox/b.csv
    shoal sql "
        CREATE SOURCE live.sales (shop VARCHAR, price DECIMAL(9, 2), at TIMESTAMP,
            WATERMARK FOR at AS at - INTERVAL '1 minute') WITH (idle = 0);
        CREATE MATERIALIZED VIEW live.ranking AS
            SELECT CAST(at AS DATE) + 1 AS due, shop, sum(price * 1.5) AS gross,
                rank() OVER (ORDER BY sum(price * 1.5) DESC) AS place
            FROM live.sales GROUP BY due, shop;
        CREATE MATERIALIZED VIEW live.dearest AS SELECT shop, price FROM live.sales
            QUALIFY rank() OVER (PARTITION BY shop ORDER BY price DESC) <= 1;
        CREATE MATERIALIZED VIEW live.days AS SELECT window_start, count(*) AS n
            FROM TUMBLE(live.sales, at, INTERVAL '1 day') GROUP BY window_start, window_end EMIT ON WINDOW CLOSE;
        CREATE MATERIALIZED VIEW live.first AS SELECT shop, price FROM live.sales
            QUALIFY row_number() OVER (PARTITION BY shop ORDER BY _at) = 1;
        CREATE MATERIALIZED VIEW live.pairs AS SELECT a.shop, b.shop AS next FROM live.sales a JOIN live.sales b
            ON b.at BETWEEN a.at + INTERVAL '1 minute' AND a.at + INTERVAL '1 hour' EMIT ON WINDOW CLOSE;
        CREATE MATERIALIZED VIEW live.stock AS SELECT sum(n) AS n FROM shop.stock;
        CREATE SINK live.archive FROM live.sales WITH (connector = 'delta', table = 'shop/sales', interval = '1 second');
        INSERT INTO live.sales VALUES ('north', 1.10, '2026-01-01 10:00'), ('south', 2.25, '2026-01-01 10:30');
        INSERT INTO live.sales VALUES ('north', 4.00, '2026-01-02 09:00');

        CREATE SOURCE live.files (n BIGINT) WITH (connector = 'files', path = 'inbox/');
        CREATE SOURCE live.ticks (m BIGINT) WITH (retention = '36500 days');
        ALTER SOURCE live.ticks RENAME COLUMN m TO n"
    SHOAL_KEY=$(jq -r .token notes/writer.json) shoal sql "
        CREATE SOURCE live.customers (id BIGINT PRIMARY KEY, city VARCHAR);
        CREATE MATERIALIZED VIEW live.cities AS SELECT city, count(*) AS n FROM live.customers GROUP BY city;
        CREATE SINK live.mirror FROM live.cities WITH (connector = 'delta', table = 'shop/cities', interval = '1 second');
        INSERT INTO live.customers VALUES (1, 'Oslo'), (2, 'Oslo'), (3, 'Oslo'), (4, 'Rome');
        INSERT INTO live.customers VALUES (2, 'Lima');
        DELETE FROM live.customers WHERE id = 4"
    # So many appends are compacted, and the ids of the first move out of the register.
    for n in $(seq 300); do http appends/live/ticks -H "x-shoal-append-id: $(printf %032x "$n")" -d "{\"n\": $n}" >/dev/null; done
    wait_for answers 3 "SELECT count(*) FROM shop.sales"
    wait_for answers 3 "SELECT sum(n) FROM shop.cities"
    wait_for answers 6 "SELECT sum(n) FROM live.files"
}

store_python_actors() {
    cat >actors.py <<'PYTHON'
import sys, time, shoal

class Ledger:
    def __init__(self, ballast=0):
        self.calls, self.ballast = 0, bytes(ballast)

    def post(self, n):
        raise ValueError("the books are closed")

    def echo(self, n):
        self.calls += 1
        return bytes(n)

class Till:
    def __init__(self, ledger):
        self.ledger, self.rows = ledger, None

    def post(self, n):
        self.ledger.post(n)

    def remind(self):
        shoal.this_actor().set_alarm(9000 * 86400)

    def repeat(self, *args, **kwargs):
        shoal.this_actor().repeat_alarm(*args, **kwargs)

    def count(self):
        me = shoal.this_actor()
        me.sql("SELECT n FROM shop.stock WHERE n > $1", params=[0], then=self.counted, tag="stock")
        me.sql("SELECT 1; SELECT 2", script=True)
        me.submit(abs, -1)

    def counted(self, outcome):
        self.rows = outcome.result()

    def alarm(self):
        pass

    def leave(self):
        shoal.this_actor().remove()

mesh = shoal.connect()
ledger = mesh.named_actor(Ledger, "shop/ledger")

def till(name):
    return mesh.named_actor(Till, name, args=[ledger])

if sys.argv[1] == "owner":
    till("shop/till").remind().result()
    till("shop/till").post(7).result()
    till("shop/till").post(8).result()
    till("shop/nightly").repeat(cron="30 2 29 2 *", time_zone="Europe/Oslo").result()
    till("shop/rarely").repeat(3650 * 86400).result()
    till("shop/removed").leave().result()
    mesh.named_actor(Ledger, "shop/large", args=[100_000]).echo(0).result()
    # The replies to earlier callers move from the head to an archive.
    for _ in range(12):
        shoal.connect().named_actor(Ledger, "shop/echo").echo(50_000).result()
    while len(mesh.dead_letters("shop/ledger")) < 2:
        time.sleep(0.3)
    till("shop/paused/till").post(9).result()
else:
    till("shop/paused/till").post(10).result()
    till("shop/paused/till").remind().result()
    till("shop/paused/till").count().result()
PYTHON
    shoal actor pause shop/paused/
    python3 actors.py owner
    SHOAL_KEY=$(jq -r .token notes/writer.json) python3 actors.py key
}

# The shipped executable only starts the program, which is too large for the archive.
run_shipped() {
    [ -e launcher ] || cc -Os -s -DPROGRAM="\"$work/program\"" -o launcher -xc - <<'C'
#include <unistd.h>
int main(int count, char **arguments) { return execv(PROGRAM, arguments); }
C
    SHIPPED_EXECUTABLE=$work/launcher SHOAL_INVITE=$(shoal invite --dir peer-1 2>/dev/null) "$program" "$@"
}

store_shipped_actors() {
    run_shipped "add shop/paused/journal first" "alarm shop/paused/journal 3153600000" \
        "forward shop/paused/journal shop/journal one" "forward shop/paused/journal shop/journal two" \
        "add shop/journal second"
}

# submit NOTE COMMAND...: starts a job that is kept for the longest time, and notes its id.
submit() { shoal "$2" --detach --keep 3650d "${@:3}" >"notes/job-$1"; }
has_state() { has ".state == \"$2\"" job show "$(cat "notes/job-$1")"; }

store_finished_jobs() {
    submit plain sql --request-id plain "INSERT INTO shop.loads VALUES (3)"
    http 'sql?request_id=parameters&detach=true&keep_s=315360000' \
        -d '{"sql": "INSERT INTO shop.loads VALUES ($1)", "params": [4]}' | jq -r .id >notes/job-parameters
    submit script sql --request-id script "SET VARIABLE n = 5; BEGIN; INSERT INTO shop.loads SELECT getvariable('n'); COMMIT"
    SHOAL_KEY=$(jq -r .token notes/writer.json) submit key sql --request-id key "INSERT INTO shop.loads VALUES (6)"
    printf '#!/bin/sh\ntr a-z A-Z\n' >upper.sh
    submit program run --request-id program --input files/words.txt --file upper.sh --map 'sh upper.sh' --reduce uniq \
        --output files/upper/
    submit reused run --reuse --input files/words.txt --map 'wc -l'
    # Its answer is an object of its own.
    submit long sql "SELECT value FROM range(5000) ORDER BY value"
    submit no-table sql "FROM shop.missing"
    submit division sql "SELECT 1 // (n - 7) FROM shop.stock"
    submit exit run --input files/words.txt --retries 0 --map 'echo broken >&2; exit 7'
    for job in plain parameters script key program reused long; do wait_for has_state $job "done"; done
    for job in no-table division exit; do wait_for has_state $job failed; done

    # A write that is cancelled in its last task has an unknown outcome. The record of its repeat names the first run.
    for job in unknown repeat; do
        submit $job sql --request-id unknown "INSERT INTO shop.loads SELECT count(*) FROM range(1000000000000) WHERE value % 7 = 9"
        wait_for has '.stages[0].running == 1' job show "$(cat notes/job-$job)"
        shoal job cancel "$(cat notes/job-$job)"
        wait_for has_state $job failed
    done
    [ "$(cat notes/job-unknown)" != "$(cat notes/job-repeat)" ]
    rm notes/job-unknown
}

# Programs wait while the file `gate` exists. Statements wait for a chunk whose only replica is on peer-3.
store_unfinished_jobs() {
    local wait="while [ -e $work/gate ]; do sleep 1; done" count="SELECT count(DISTINCT n) FROM single.numbers"
    touch gate
    local chunks
    chunks=$(find peer-3/chunks -type f | wc -l)
    until [ "$(find peer-3/chunks -type f | wc -l)" -gt "$chunks" ]; do
        shoal sql "DROP SOURCE IF EXISTS single.numbers; CREATE SOURCE single.numbers (n BIGINT);
            INSERT INTO single.numbers SELECT value + $RANDOM FROM range(1000)"
    done
    shoal sql "CREATE TABLE shop.counts (job VARCHAR, n BIGINT)"
    submit cancelled run --input files/words.txt --map "$wait"
    shoal job cancel "$(cat notes/job-cancelled)"
    submit running-program run --input files/words.txt --concurrency 1 --map "$wait; cat"
    submit running-output run --input files/words.txt --map "$wait; cat" --output files/never/
    run_shipped "wait $work/gate" >notes/job-running-shipped
    for job in cancelled:cancelled running-{program,output,shipped}:running; do wait_for has_state "${job%:*}" "${job#*:}"; done

    stop_peers KILL peer-3
    submit running-insert sql --request-id running-insert "INSERT INTO shop.counts SELECT 'running', * FROM ($count)"
    submit running-query sql --no-reuse "$count"
    SHOAL_KEY=$(jq -r .token notes/admin.json) submit planning-insert sql "INSERT INTO shop.counts SELECT 'planning', ($count)"
    submit planning-script sql "SET VARIABLE job = 'script'; INSERT INTO shop.counts VALUES ('before', 0);
        BEGIN; INSERT INTO shop.counts SELECT getvariable('job'), * FROM ($count); COMMIT"
    wait_for answers 1 "SELECT count(*) FROM shop.counts"
    sleep 3
    for job in running-insert running-query planning-insert planning-script; do has_state $job "${job%-*}"; done
}

cc -shared -fPIC -o clock.so "$skewed_clock"
ln -s -- -40 skew
LD_PRELOAD=$work/clock.so SKEW_LINK=$work/skew start_mesh peer- abc --allow-exec
store_expired_jobs
stop_peers TERM peer-{1,2,3}

start_mesh peer- abc --allow-exec --s3 127.0.0.1:0 --spark 127.0.0.1:0 --https 127.0.0.1:0
wait_for has 'length == 0' job ls
shoal secret rotate
shoal secret --dir peer-1 >notes/secret
store_settings
store_objects
store_tables
shoal backup backup --keys
store_streams
store_python_actors
store_shipped_actors
store_finished_jobs
shoal scrub --all
shoal backup backup --keys
store_unfinished_jobs
stop_peers TERM peer-{1,2}
date +%s >notes/time

start_mesh zones/peer- aaabbc
for n in $(seq 20); do echo "$n" | shoal put - "files/$n.txt"; done
seq 3000 | shoal put - files/chunked.txt
has '.rule == "balanced" and .in_force' placement
stop_peers TERM zones/peer-{1..6}

start_mesh recovered/peer- abc
echo before | shoal put - files/before.txt
stop_peers KILL recovered/peer-{2,3}
wait_for has '[.members[] | select(.state == "dead")] | length == 2' status
shoal recover --lost peer-2 peer-3 --yes
echo after | shoal put - files/after.txt
stop_peers TERM recovered/peer-1

# The replicas of a chunk become hard links, which the archive stores once.
declare -A first_with
for chunk in backup/chunks/??/* peer-?/chunks/??/*; do
    hash=$(md5sum <"$chunk")
    [ "${first_with[$hash]:=$chunk}" = "$chunk" ] || ln -f "${first_with[$hash]}" "$chunk"
done
tar --owner=0 --group=0 --numeric-owner --exclude={lock,spill,ballast,programs,programs-cache} --sort=name -c \
    peer-{1,2,3} backup notes zones recovered/peer-1 | gzip -9 >"$archive"
ls -l "$archive"
