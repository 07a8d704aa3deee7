use std::path::PathBuf;

use clap::{Args, Subcommand};
use shoal_cli::CommandFuture;
use shoal_cli::failure::Failure;
use shoal_cli::units;

use crate::{sample_data, tpch_data};

/// Make data to try things on.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal generate sample
  shoal generate tpch --sf 0.1 data/")]
pub struct GenerateArgs {
    #[command(subcommand)]
    what: Dataset,
}

#[derive(Debug, Subcommand)]
enum Dataset {
    Sample(SampleArgs),
    Tpch(TpchArgs),
}

/// The invented taxi trips and logs that the examples read: trips/ and logs/, 2 MB.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal generate sample && shoal sql \"FROM 'trips/' LIMIT 5\"")]
struct SampleArgs {
    /// Where the two folders go.
    #[arg(default_value = ".")]
    dir: PathBuf,
}

/// The eight tables of TPC-H, as Parquet files.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal generate tpch --sf 1 data/
  shoal put data/ tpch/ && shoal sql \"SELECT count(*) FROM 'tpch/lineitem.parquet'\"")]
struct TpchArgs {
    /// The scale factor: 1 is 6 million order lines, about 250 MB of Parquet.
    #[arg(long, default_value_t = 0.1, value_parser = parse_scale)]
    sf: f64,

    /// Rows per row group. Fewer rows make more chunks, and so more tasks.
    #[arg(long, default_value_t = tpch_data::ROW_GROUP_ROWS, value_parser = clap::builder::RangedU64ValueParser::<usize>::new().range(1..))]
    row_group_rows: usize,

    /// Where the files go.
    dir: PathBuf,
}

/// Parses a scale factor. It must be positive, and small enough that the data fits a large disk.
pub fn parse_scale(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(scale) if scale > 0.0 && scale <= 10_000.0 => Ok(scale),
        _ => Err("a number above 0, at most 10000, is wanted".into()),
    }
}

impl GenerateArgs {
    pub fn run(self) -> CommandFuture {
        Box::pin(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        let args = match self.what {
            Dataset::Tpch(args) => args,
            Dataset::Sample(SampleArgs { dir }) => {
                let paths = sample_data::write(&dir)?.map(|folder| dir.join(folder));
                eprintln!("made {}/ and {}/", paths[0].display(), paths[1].display());
                return Ok(());
            }
        };
        std::fs::create_dir_all(&args.dir).map_err(|error| Failure::file("make the directory", &args.dir, &error))?;
        for table in tpch_data::TABLES {
            let (dir, sf, rows) = (args.dir.clone(), args.sf, args.row_group_rows);
            let made = tokio::task::spawn_blocking(move || tpch_data::write(table, sf, &dir, rows)).await;
            let path = made
                .map_err(|error| Failure::request(format!("cannot make '{table}': {error}"), ""))?
                .map_err(|error| Failure::request(format!("cannot make '{table}': {error:#}"), ""))?;
            let size = std::fs::metadata(&path).map_or(0, |meta| meta.len());
            eprintln!("{} ({})", path.display(), units::bytes(size));
        }
        Ok(())
    }
}
