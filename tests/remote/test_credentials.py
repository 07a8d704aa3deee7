"""Credentials come from the environment, a profile or a name, and are shown nowhere."""

from __future__ import annotations

import base64
import hmac
import json
import re
import urllib.parse

import pytest
from faulty_proxy import FaultyProxy, Response
from harness import Shoal, peers
from servers import Azurite, Minio, fetch

KEYS = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")


@pytest.fixture
def query(s3: Minio, folder: str) -> str:
    """A query that needs keys, and gives 7."""
    s3.put(f"{folder}/a.csv", b"n\n7\n")
    return f"SELECT sum(n) FROM '{s3.url(folder)}/a.csv'"


def settings(proxy: FaultyProxy, secret: str = Minio.SECRET) -> bytes:
    return f"endpoint={proxy.endpoint}\naccess_key_id={Minio.KEY_ID}\nsecret_access_key={secret}\n".encode()


def test_without_keys_only_a_public_bucket_is_read(shoal: Shoal, s3: Minio, query: str, folder: str) -> None:
    s3.put(f"{folder}/a.csv", b"n\n8\n", bucket="public")
    stranger = shoal.without(*KEYS)
    assert stranger.rows(f"FROM 's3://public/{folder}/*.csv'") == [(8,)]
    error = stranger.error(query)
    assert "no credentials" in error and "AWS_ACCESS_KEY_ID" in error


def test_a_wrong_key_is_refused_at_once(shoal: Shoal, proxy: FaultyProxy, query: str) -> None:
    error = shoal.given(AWS_SECRET_ACCESS_KEY="a-wrong-secret").error(query)
    assert "403" in error and "a-wrong-secret" not in error
    assert len(proxy.requests) <= 4, "a refusal was retried"


@pytest.mark.slow
def test_profiles_are_read_as_amazons_tools_do(shoal: Shoal, proxy: FaultyProxy, query: str) -> None:
    (shoal.home / ".aws").mkdir()
    (shoal.home / ".aws/credentials").write_text(
        f"[default]\naws_access_key_id = {Minio.KEY_ID}\naws_secret_access_key = a-wrong-secret\n\n"
        f"# Ours.\n[work]\naws_access_key_id={Minio.KEY_ID}\naws_secret_access_key={Minio.SECRET}\n"
    )
    (shoal.home / ".aws/config").write_text(f"[profile work]\nregion = us-east-1\nendpoint_url = {proxy.endpoint}\n")
    user = shoal.without(*KEYS)
    assert user.without("AWS_ENDPOINT_URL", "AWS_REGION").given(AWS_PROFILE="work").rows(query) == [(7,)]
    assert "403" in user.error(query)
    assert "'play'" in user.given(AWS_PROFILE="play").error(query)
    assert shoal.rows(query) == [(7,)], "keys in the environment come before the default profile"


@pytest.mark.slow
def test_a_session_token_is_sent(shoal: Shoal, s3: Minio, query: str) -> None:
    from minio.credentials import AssumeRoleProvider

    endpoint = f"http://127.0.0.1:{s3.port}"
    keys = AssumeRoleProvider(sts_endpoint=endpoint, access_key=Minio.KEY_ID, secret_key=Minio.SECRET).retrieve()
    user = shoal.given(AWS_ACCESS_KEY_ID=keys.access_key, AWS_SECRET_ACCESS_KEY=keys.secret_key)
    assert user.given(AWS_SESSION_TOKEN=str(keys.session_token)).rows(query) == [(7,)]
    assert "403" in user.error(query)


def test_a_profiles_role_is_assumed_at_a_real_token_service(
    shoal: Shoal, s3: Minio, proxy: FaultyProxy, query: str
) -> None:
    (shoal.home / ".aws").mkdir()
    (shoal.home / ".aws/config").write_text(
        f"[profile base]\naws_access_key_id = {Minio.KEY_ID}\naws_secret_access_key = {Minio.SECRET}\n"
        "[default]\nrole_arn = arn:aws:iam::123456789012:role/reader\nsource_profile = base\nservices = local\n"
        f"[services local]\ns3 =\n  endpoint_url = {proxy.endpoint}\n"
        f"sts =\n  endpoint_url = http://127.0.0.1:{s3.port}\n"
    )
    assert shoal.without(*KEYS, "AWS_ENDPOINT_URL").rows(query) == [(7,)]
    assert proxy.requests and all("x-amz-security-token" in it.headers for it in proxy.requests)


@pytest.mark.slow
def test_the_longest_scope_wins_over_others_and_the_environment(
    shoal: Shoal, s3: Minio, proxy: FaultyProxy, query: str, folder: str
) -> None:
    shoal.run("credentials", "add", "all", "s3://lake", "--stdin", stdin=settings(proxy, "a-wrong-secret"))
    assert "'all'" in shoal.error(query)
    shoal.run("credentials", "add", "mine", s3.url(folder), "--stdin", stdin=settings(proxy))
    assert shoal.rows(query) == [(7,)]
    assert (shoal.home / ".config/shoal/credentials.json").stat().st_mode & 0o077 == 0


def test_a_mesh_uses_a_named_credential_and_shows_it_nowhere(
    shoal: Shoal, s3: Minio, proxy: FaultyProxy, query: str, folder: str
) -> None:
    owner = shoal.without(*KEYS).given(RUST_LOG="debug")
    with peers(owner, 2, "--allow-exec", "--allow-remote") as started:
        first, second = (it.shoal for it in started)
        assert "no credentials" in second.error(query)
        shown = [first.run("credentials", "add", "lake", "s3://lake", "--stdin", stdin=settings(proxy))]
        assert second.rows(query) == [(7,)]

        shown += [second.sql(f"EXPLAIN {query}"), second.sql(f"EXPLAIN ANALYZE {query}")]
        shown += [second.run("run", "--input", f"{s3.url(folder)}/a.csv", "cat; env")]
        echo = f"<Error><Code>AccessDenied</Code><Message>{Minio.SECRET} is bad</Message></Error>"
        proxy.inject(lambda _request, _forward: Response(403, {}, echo.encode()))
        shown += [second.error(f"FROM '{s3.url(folder)}/'")]
        proxy.reset()
        jobs = second.run("job", "ls", "--json")
        ids = re.findall(r'"(?:id|job)": ?"([^"]+)"', jobs)
        shown += [jobs, *(second.run("job", "show", it, "--json") for it in ids[:3])]
        shown += [second.run(*it.split()) for it in ("credentials ls", "status --json", "ls")]
        shown += [fetch(f"http://{second.environment['SHOAL_PEER']}/metrics").decode()]
        shown += [it.log() for it in started]
        assert ids and [text for text in shown if Minio.SECRET in text] == []
        assert "lake" in json.dumps(json.loads(second.run("credentials", "ls", "--json")))

        first.run("credentials", "rm", "lake")
        assert "no credentials" in first.error(query), "the cache has answered without a credential"


@pytest.mark.slow
def test_programs_do_not_get_the_keys_of_their_peer(mesh: Shoal, s3: Minio, query: str, folder: str) -> None:
    assert Minio.SECRET not in mesh.run("run", "--input", f"{s3.url(folder)}/a.csv", "cat; env")


def test_azure_takes_an_account_key_and_names_a_wrong_one(shoal: Shoal, azure: Azurite, folder: str) -> None:
    azure.put(f"{folder}/a.csv", b"n\n7\n")
    query = f"FROM '{azure.url(folder)}/a.csv'"
    endpoint = f"http://127.0.0.1:{azure.port}/{Azurite.ACCOUNT}"
    user = shoal.given(AZURE_STORAGE_ACCOUNT=Azurite.ACCOUNT, AZURE_STORAGE_ENDPOINT=endpoint)
    assert user.given(AZURE_STORAGE_KEY=Azurite.KEY).rows(query) == [(7,)]
    error = user.given(AZURE_STORAGE_KEY="d3Jvbmc=").error(query)
    assert "403" in error and "d3Jvbmc" not in error


def test_azure_takes_a_shared_access_signature(shoal: Shoal, azure: Azurite, folder: str) -> None:
    azure.put(f"{folder}/a.csv", b"n\n7\n")
    # The fields of an account's signature, in the order in which they are signed.
    fields = {
        "sp": "rl",
        "ss": "b",
        "srt": "sco",
        "st": "",
        "se": "2099-01-01",
        "sip": "",
        "spr": "",
        "sv": "2019-12-12",
    }
    signed = "\n".join([Azurite.ACCOUNT, *fields.values(), ""]).encode()
    fields["sig"] = base64.b64encode(hmac.digest(base64.b64decode(Azurite.KEY), signed, "sha256")).decode()
    user = shoal.given(
        AZURE_STORAGE_ACCOUNT=Azurite.ACCOUNT,
        AZURE_STORAGE_ENDPOINT=f"http://127.0.0.1:{azure.port}/{Azurite.ACCOUNT}",
        AZURE_STORAGE_SAS_TOKEN="?" + urllib.parse.urlencode({k: v for k, v in fields.items() if v}),
    )
    assert user.rows(f"FROM '{azure.url(folder)}/*.csv'") == [(7,)]
    error = user.error(f"COPY (SELECT 1 AS n) TO '{azure.url(folder)}/b.csv'")
    assert "403" in error and "sig=" not in error


@pytest.mark.slow
def test_a_web_token_goes_only_to_its_scope(shoal: Shoal, proxy: FaultyProxy) -> None:
    shoal.run("credentials", "add", "site", f"{proxy.endpoint}/private", "token=a-web-token")
    moved = Response(302, {"location": "/private-not/a.csv"})
    proxy.inject(lambda it, _: moved if it.path == "/private/a.csv" else Response(200, {}, b"n\n7\n"))
    assert shoal.rows(f"FROM '{proxy.endpoint}/private/a.csv'") == [(7,)]
    sent = {(request.path, request.headers.get("authorization")) for request in proxy.requests}
    assert sent == {("/private/a.csv", "Bearer a-web-token"), ("/private-not/a.csv", None)}
