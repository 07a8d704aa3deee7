//! `shoal demo streams`: a dashboard that stays right while the peer that keeps it is killed.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::Int64Type;
use shoal_bench::repeat_while_in_trouble;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::{LocalMesh, MeshOptions};
use shoal_cli::{browser, stdout, units};
use shoal_gateway::view::StreamView;
use shoal_gateway::{Client, parse_request_id};
use shoal_types::{Format, ObjectName};

use super::DemoArgs;
use super::query_run::QueryRun;

const STATEMENTS: [&str; 2] = [
    "CREATE SOURCE live.bids (item VARCHAR, price BIGINT)",
    "CREATE MATERIALIZED VIEW live.board AS
     SELECT item, count(*) AS bids, sum(price) AS total FROM live.bids GROUP BY item",
];

const ITEMS: [&str; 4] = ["bicycle", "piano", "telescope", "violin"];

/// The bids of one append, and the appends between two looks at the board.
const BIDS_PER_APPEND: u64 = 200;
const APPENDS_PER_LOOK: u64 = 5;
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Looks before the kill, and after the view has moved again. With `--open` there are more of both.
const LOOKS: u64 = 3;
const LOOKS_WHEN_OPEN: u64 = 15;

/// For how long the view may stand still after the kill.
const TAKEOVER_TIME_MAX: Duration = Duration::from_secs(60);

/// The count and the total price of each item's bids.
type Board = BTreeMap<String, (i64, i64)>;

pub(super) async fn run_demo(args: DemoArgs) -> Result<(), Failure> {
    stdout::line(format!("\n1. A mesh of {} peers on this machine: real processes, real sockets.", args.peers))?;
    let mut mesh = shoal_bench::start_mesh(&MeshOptions { peers: args.peers, ..MeshOptions::default() }).await?;
    let outcome = run_steps(&args, &mut mesh).await;
    mesh.stop().await;
    outcome?;
    stdout::line("\nTry it yourself: shoal dev -n 3, then shoal append, shoal tail and shoal sql --watch")
}

async fn run_steps(args: &DemoArgs, mesh: &mut LocalMesh) -> Result<(), Failure> {
    let client = mesh.living_client()?;
    stdout::line("\n2. A source, and a view over it.")?;
    for statement in STATEMENTS {
        stdout::line(format!("   {statement};"))?;
        QueryRun::of(&client, statement).await?;
    }
    let page = format!("{}#streams/live%2Fboard", browser::page(client.address()));
    stdout::line(format!("   Watch it in a browser: {page}"))?;
    if args.open && !browser::open(&page) {
        stdout::line("   (no browser is found here: open that address yourself)")?;
    }
    let looks = if args.open { LOOKS_WHEN_OPEN } else { LOOKS };
    let mut auction = Auction { client, appends: 0, expected: Board::new() };

    stdout::line("\n3. Bids stream in. Each line reads the view, and compares it with what was sent.")?;
    for _ in 0..looks {
        auction.bid_and_look().await?;
    }
    let before = auction.view().await?;
    let members = auction.client.status().await?.members;
    let keeper = members.into_iter().find(|member| Some(&member.id) == before.keeper.as_ref());
    let keeper = keeper.ok_or_else(|| Failure::mesh("the view has no keeper", "report this, please"))?.name;
    stdout::line(format!("\n4. {keeper} keeps the view. It dies: kill -9. The bids go on."))?;
    mesh.kill(&keeper);
    auction.client = mesh.living_client()?;
    let (killed, sent_before) = (Instant::now(), auction.appends * BIDS_PER_APPEND);
    loop {
        auction.bid_and_look().await?;
        if auction.appends * BIDS_PER_APPEND > sent_before + auction.view().await?.behind_rows {
            break;
        }
        if killed.elapsed() > TAKEOVER_TIME_MAX {
            return Err(Failure::mesh("no peer has taken the view over", "report this, please"));
        }
    }
    stdout::line("\n5. The next peer in rank has gone on from the view's last commit.")?;
    for _ in 0..looks {
        auction.bid_and_look().await?;
    }
    stdout::line("   No bid was lost or counted twice, at any read.")
}

/// The producer, which also counts for itself.
struct Auction {
    client: Client,
    appends: u64,
    expected: Board,
}

impl Auction {
    async fn bid_and_look(&mut self) -> Result<(), Failure> {
        let next = tokio::time::Instant::now() + LOOK_EVERY;
        for _ in 0..APPENDS_PER_LOOK {
            self.bid().await?;
        }
        let read = repeat_while_in_trouble(async || QueryRun::of(&self.client, "FROM live.board").await).await?;
        if board_of(&read.batches).as_ref() != Some(&self.expected) {
            return Err(Failure::request("the view differs from what was sent", "this must never happen: report it"));
        }
        let cell =
            |(item, (bids, _)): (&String, &(i64, i64))| format!("{item} {:>6}", units::count(bids.unsigned_abs()));
        let board: Vec<String> = self.expected.iter().map(cell).collect();
        stdout::line(format!("   {}   right, read in {} ms", board.join("   "), read.ms))?;
        tokio::time::sleep_until(next).await;
        Ok(())
    }

    async fn bid(&mut self) -> Result<(), Failure> {
        let mut lines = String::new();
        for bid in self.appends * BIDS_PER_APPEND..(self.appends + 1) * BIDS_PER_APPEND {
            let price = (bid * 7_919 % 997) as i64;
            let item = ITEMS[(price * price / 7) as usize % ITEMS.len()];
            lines += &format!("{}\n", serde_json::json!({ "item": item, "price": price }));
            let (bids, total) = self.expected.entry(item.to_owned()).or_default();
            (*bids, *total) = (*bids + 1, *total + price);
        }
        self.appends += 1;
        let (name, id) = (ObjectName::new("live/bids")?, parse_request_id(&self.appends.to_string())?);
        let append = async || Ok(self.client.append_rows(&name, Format::Json, id, lines.clone().into()).await?);
        repeat_while_in_trouble(append).await.map(drop)
    }

    async fn view(&self) -> Result<StreamView, Failure> {
        let name = ObjectName::new("live/board")?;
        repeat_while_in_trouble(async || Ok(self.client.stream(&name).await?.stream)).await
    }
}

fn board_of(batches: &[RecordBatch]) -> Option<Board> {
    let mut board = Board::new();
    for batch in batches {
        let numbers = |name| arrow::compute::cast(batch.column_by_name(name)?, &arrow::datatypes::DataType::Int64).ok();
        let (bids, totals) = (numbers("bids")?, numbers("total")?);
        for row in 0..batch.num_rows() {
            let item = arrow::util::display::array_value_to_string(batch.column_by_name("item")?, row).ok()?;
            let figures = [&bids, &totals].map(|column| column.as_primitive::<Int64Type>().value(row));
            board.insert(item, figures.into());
        }
    }
    Some(board)
}
