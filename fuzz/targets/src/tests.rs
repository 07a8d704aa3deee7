use crate::{InputKind, TARGETS, Target};

/// How many mutated seeds each target meets: seconds, all together.
const INPUTS: u64 = 3_000;

fn short_run(name: &str) {
    TARGETS.iter().find(|target| target.name == name).unwrap().fuzz(InputKind::Bytes, INPUTS);
}

macro_rules! short_runs {
    ($($name:ident)*) => {
        $(
            #[test]
            fn $name() {
                short_run(stringify!($name));
            }
        )*

        #[test]
        fn every_target_has_a_short_run() {
            assert_eq!(TARGETS.iter().map(|target| target.name).collect::<Vec<_>>(), [$(stringify!($name)),*]);
        }
    };
}

short_runs! {
    mux admission gossip_frames flow_frames call_heads envelope gossip request answer flow_header flow_answer
    flow_message actor_head kept swim register job log text
}

#[test]
fn every_target_can_be_run_by_cargo_fuzz() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
    let manifest = std::fs::read_to_string(format!("{folder}/Cargo.toml")).unwrap();
    for Target { name, .. } in TARGETS {
        assert!(manifest.contains(&format!("name = \"{name}\"")), "{name} is not in fuzz/Cargo.toml");
        let file = std::fs::read_to_string(format!("{folder}/fuzz_targets/{name}.rs")).unwrap();
        assert!(file.contains(&format!("shoal_fuzz::run(\"{name}\", bytes)")), "{name}.rs runs something else");
    }
}
