//! Which crate, and which module of a peer, may use which: data flows one way,
//! and adapters do not see each other.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::workspace::{packages, sources};

/// Each crate, and which of ours it may depend on (tests apart).
const ALLOWED: &[(&str, &[&str])] = &[
    ("shoal-types", &[]),
    ("shoal-stored", &["shoal-types"]),
    ("shoal-messages", &["shoal-types"]),
    ("shoal-membership", &["shoal-types"]),
    ("shoal-relay", &["shoal-types"]),
    ("shoal-placement", &["shoal-types"]),
    ("shoal-register", &["shoal-types"]),
    ("shoal-job", &["shoal-types"]),
    ("shoal-stream", &["shoal-types", "shoal-stored"]),
    ("shoal-actor", &["shoal-types", "shoal-stored"]),
    ("shoal-ports", &["shoal-types", "shoal-stored"]),
    ("shoal-net", &["shoal-types", "shoal-relay", "shoal-ports"]),
    ("shoal-store", &["shoal-types", "shoal-cache", "shoal-ports"]),
    ("shoal-arrow", &["shoal-unix-only", "shoal-types"]),
    ("shoal-cache", &[]),
    ("shoal-text", &["shoal-types"]),
    ("shoal-columns", &["shoal-types"]),
    ("shoal-chunker", &["shoal-types", "shoal-text", "shoal-ports"]),
    ("shoal-formats", &["shoal-types", "shoal-text", "shoal-columns"]),
    ("shoal-orc", &["shoal-types"]),
    ("shoal-sql", &["shoal-types", "shoal-arrow"]),
    ("shoal-functions", &["shoal-types", "shoal-arrow"]),
    ("shoal-optimizer", &["shoal-types", "shoal-arrow", "shoal-functions"]),
    (
        "shoal-tables",
        &["shoal-types", "shoal-glob", "shoal-ports", "shoal-chunker", "shoal-arrow", "shoal-formats", "shoal-orc"],
    ),
    ("shoal-delta", &["shoal-types", "shoal-ports", "shoal-arrow", "shoal-formats"]),
    ("shoal-iceberg", &["shoal-types", "shoal-ports", "shoal-arrow"]),
    ("shoal-database", &["shoal-types", "shoal-ports", "shoal-arrow"]),
    ("shoal-exec", &["shoal-types", "shoal-stored", "shoal-ports", "shoal-arrow"]),
    (
        "shoal-engine",
        &[
            "shoal-columns",
            "shoal-types",
            "shoal-stream",
            "shoal-ports",
            "shoal-arrow",
            "shoal-formats",
            "shoal-sql",
            "shoal-optimizer",
            "shoal-tables",
            "shoal-delta",
            "shoal-iceberg",
            "shoal-database",
            "shoal-table-guard",
            "shoal-exec",
        ],
    ),
    ("shoal-programs", &["shoal-unix-only", "shoal-types", "shoal-ports"]),
    (
        "shoal-workers",
        &[
            "shoal-types",
            "shoal-messages",
            "shoal-ports",
            "shoal-runtime",
            "shoal-tasks",
            "shoal-chunker",
            "shoal-mesh",
            "shoal-programs",
        ],
    ),
    ("shoal-remote", &["shoal-unix-only", "shoal-types", "shoal-ports"]),
    ("shoal-connectors", &["shoal-types", "shoal-ports", "shoal-remote"]),
    ("shoal-table-guard", &["shoal-types", "shoal-ports"]),
    ("shoal-glob", &["shoal-types"]),
    ("shoal-budget", &["shoal-types"]),
    ("shoal-mocks", &["shoal-types", "shoal-messages", "shoal-ports"]),
    (
        "shoal-cluster",
        &[
            "shoal-types",
            "shoal-stored",
            "shoal-messages",
            "shoal-relay",
            "shoal-ports",
            "shoal-membership",
            "shoal-placement",
            "shoal-register",
        ],
    ),
    (
        "shoal-objects",
        &[
            "shoal-cache",
            "shoal-types",
            "shoal-messages",
            "shoal-stored",
            "shoal-ports",
            "shoal-budget",
            "shoal-placement",
            "shoal-register",
            "shoal-cluster",
        ],
    ),
    (
        "shoal-runtime",
        &[
            "shoal-cache",
            "shoal-text",
            "shoal-types",
            "shoal-glob",
            "shoal-stored",
            "shoal-ports",
            "shoal-messages",
            "shoal-placement",
            "shoal-job",
            "shoal-stream",
            "shoal-actor",
            "shoal-cluster",
            "shoal-budget",
            "shoal-objects",
            "shoal-table-guard",
        ],
    ),
    (
        "shoal-tasks",
        &[
            "shoal-columns",
            "shoal-text",
            "shoal-types",
            "shoal-messages",
            "shoal-actor",
            "shoal-ports",
            "shoal-chunker",
            "shoal-table-guard",
            "shoal-runtime",
        ],
    ),
    (
        "shoal-mesh",
        &[
            "shoal-types",
            "shoal-messages",
            "shoal-ports",
            "shoal-chunker",
            "shoal-table-guard",
            "shoal-net",
            "shoal-store",
            "shoal-runtime",
            "shoal-tasks",
        ],
    ),
    ("shoal-features", &[]),
    ("shoal-unix-only", &[]),
    ("bank", &["shoal-mesh", "shoal-features"]),
    ("pipelines", &["shoal-mesh", "shoal-features"]),
    ("pipelines-benchmark", &["shoal-mesh"]),
    ("shipping", &["shoal-mesh", "shoal-features"]),
    ("word-count", &["shoal-mesh", "shoal-features"]),
    (
        "shoal-host",
        &[
            "shoal-types",
            "shoal-glob",
            "shoal-messages",
            "shoal-ports",
            "shoal-net",
            "shoal-mesh",
            "shoal-engine",
            "shoal-programs",
            "shoal-workers",
            "shoal-remote",
            "shoal-connectors",
            "shoal-runtime",
            "shoal-spark-resolver",
        ],
    ),
    ("shoal-spark-plan", &["shoal-types"]),
    ("shoal-spark-sql", &["shoal-types", "shoal-spark-plan"]),
    ("shoal-spark-protocol", &["shoal-types", "shoal-spark-plan", "shoal-spark-sql"]),
    (
        "shoal-spark-functions",
        &["shoal-types", "shoal-spark-plan", "shoal-spark-sql", "shoal-arrow", "shoal-functions"],
    ),
    (
        "shoal-spark-resolver",
        &[
            "shoal-types",
            "shoal-glob",
            "shoal-spark-plan",
            "shoal-spark-sql",
            "shoal-spark-functions",
            "shoal-arrow",
            "shoal-functions",
            "shoal-optimizer",
            "shoal-engine",
        ],
    ),
    (
        "shoal-spark",
        &[
            "shoal-types",
            "shoal-ports",
            "shoal-spark-plan",
            "shoal-spark-sql",
            "shoal-spark-protocol",
            "shoal-spark-functions",
            "shoal-spark-resolver",
            "shoal-arrow",
            "shoal-engine",
            "shoal-runtime",
            "shoal-budget",
            "shoal-listener",
        ],
    ),
    ("shoal-listener", &["shoal-unix-only", "shoal-types", "shoal-budget"]),
    ("shoal-s3", &["shoal-types", "shoal-listener", "shoal-runtime"]),
    ("shoal-webhdfs", &["shoal-types", "shoal-listener", "shoal-runtime", "shoal-table-guard"]),
    ("shoal-postgres", &["shoal-types", "shoal-budget", "shoal-arrow", "shoal-sql", "shoal-runtime", "shoal-listener"]),
    (
        "shoal-gateway",
        &[
            "shoal-types",
            "shoal-stored",
            "shoal-messages",
            "shoal-actor",
            "shoal-budget",
            "shoal-listener",
            "shoal-runtime",
            "shoal-table-guard",
        ],
    ),
    (
        "shoal-cli",
        &[
            "shoal-messages",
            "shoal-actor",
            "shoal-mesh",
            "shoal-formats",
            "shoal-table-guard",
            "shoal-types",
            "shoal-glob",
            "shoal-stored",
            "shoal-ports",
            "shoal-net",
            "shoal-store",
            "shoal-remote",
            "shoal-runtime",
            "shoal-listener",
            "shoal-gateway",
        ],
    ),
    (
        "shoal-bench",
        &[
            "shoal-mesh",
            "shoal-types",
            "shoal-placement",
            "shoal-engine",
            "shoal-runtime",
            "shoal-host",
            "shoal-gateway",
            "shoal-cli",
        ],
    ),
    ("shoal-sim-cli", &["shoal-types", "shoal-sim", "shoal-cli"]),
    (
        "shoal",
        &[
            "shoal-text",
            "shoal-mesh",
            "shoal-types",
            "shoal-ports",
            "shoal-net",
            "shoal-formats",
            "shoal-engine",
            "shoal-exec",
            "shoal-remote",
            "shoal-connectors",
            "shoal-runtime",
            "shoal-host",
            "shoal-listener",
            "shoal-gateway",
            "shoal-cli",
            "shoal-bench",
            "shoal-sim-cli",
            "shoal-s3",
            "shoal-webhdfs",
            "shoal-postgres",
            "shoal-spark",
        ],
    ),
    (
        "shoal-sim",
        &[
            "shoal-mesh",
            "shoal-messages",
            "shoal-chunker",
            "shoal-tasks",
            "shoal-types",
            "shoal-stored",
            "shoal-relay",
            "shoal-job",
            "shoal-ports",
            "shoal-membership",
            "shoal-placement",
            "shoal-register",
            "shoal-job",
            "shoal-store",
            "shoal-runtime",
            "shoal-engine",
        ],
    ),
    (
        "shoal-fuzz",
        &[
            "shoal-actor",
            "shoal-messages",
            "shoal-types",
            "shoal-stored",
            "shoal-relay",
            "shoal-membership",
            "shoal-placement",
            "shoal-register",
            "shoal-job",
            "shoal-net",
            "shoal-store",
        ],
    ),
    (
        "shoal-examples",
        &[
            "shoal-types",
            "shoal-sim",
            "shoal-placement",
            "shoal-register",
            "shoal-job",
            "shoal-engine",
            "shoal-runtime",
            "shoal-host",
        ],
    ),
];

/// Packages that only these crates may use.
const ONLY: [(&str, &[&str]); 6] = [
    ("libp2p", &["shoal-net"]),
    ("ractor", &["shoal-cluster", "shoal-runtime"]),
    (
        "datafusion",
        &[
            "shoal-arrow",
            "shoal-sql",
            "shoal-functions",
            "shoal-optimizer",
            "shoal-tables",
            "shoal-exec",
            "shoal-database",
            "shoal-engine",
            "shoal-spark-functions",
            "shoal-spark-resolver",
        ],
    ),
    ("pgwire", &["shoal-postgres"]),
    ("tokio-postgres", &["shoal-database"]),
    ("redb", &["shoal-store"]),
];

/// The crates that hold the modules of a peer, each with its folder in `node/`.
const PEER_CRATES: [(&str, &str); 3] =
    [("cluster", "peer/cluster"), ("objects", "peer/objects"), ("runtime", "peer/runtime")];

/// Each module of a peer, and which others it may use. A module uses only modules
/// above it, so that it can be read, tested and changed with those alone.
const MODULES: [(&str, &[&str]); 22] = [
    ("common", &[]),
    ("consensus", &["common"]),
    ("relay", &["common"]),
    ("membership", &["common", "relay"]),
    ("layout", &["common", "consensus", "membership"]),
    ("metadata", &["common", "consensus", "layout"]),
    ("chunks", &["common"]),
    ("gc", &["common", "layout", "chunks"]),
    ("repair", &["common", "layout", "metadata", "chunks"]),
    ("objects", &["common", "consensus", "layout", "metadata", "chunks", "gc"]),
    ("keys", &["common", "metadata", "objects"]),
    ("flow_messages", &["common"]),
    ("capabilities", &["common"]),
    ("remote", &["common", "capabilities"]),
    ("result_cache", &["common", "metadata", "objects", "flow_messages", "capabilities"]),
    (
        "jobs",
        &[
            "common",
            "metadata",
            "chunks",
            "gc",
            "objects",
            "keys",
            "capabilities",
            "flow_messages",
            "remote",
            "result_cache",
        ],
    ),
    ("actors", &["common", "metadata", "chunks", "gc", "objects", "keys", "flow_messages", "capabilities", "jobs"]),
    ("streams", &["common", "metadata", "gc", "objects", "keys", "jobs"]),
    ("transfers", &["common", "metadata", "objects"]),
    (
        "services",
        &[
            "common",
            "consensus",
            "relay",
            "membership",
            "layout",
            "metadata",
            "chunks",
            "gc",
            "repair",
            "objects",
            "keys",
            "jobs",
            "streams",
            "transfers",
            "capabilities",
            "actors",
            "remote",
            "result_cache",
        ],
    ),
    ("admin", &["common", "layout", "metadata", "repair", "objects", "services"]),
    (
        "node",
        &[
            "common",
            "consensus",
            "membership",
            "layout",
            "metadata",
            "chunks",
            "gc",
            "repair",
            "objects",
            "keys",
            "jobs",
            "streams",
            "services",
            "admin",
            "capabilities",
            "actors",
            "remote",
        ],
    ),
];

/// The parts of the module `jobs`. Each imports only from those before it.
const JOB_PARTS: &str = "answer engine_flow link_rates tables record exchange worker coordinator submission retention";

/// The modules of the engine. Each imports only from those before it.
const ENGINE_MODULES: &str = "config tpch postgres memory operators session python_calls relations front_end state \
                              catalog keys writer planner task views statements script engine internals";

/// The folders of crates, in layers. A crate depends only on its own layer and on earlier ones.
const LAYERS: [&str; 7] =
    ["protocol", "base", "peer sql adapters", "sdk", "servers spark host", "simulations commands", "shoal"];

fn dependencies() -> BTreeMap<String, BTreeSet<String>> {
    let name = |value: &Value| value["name"].as_str().unwrap().to_owned();
    packages()
        .iter()
        .map(|package| {
            let normal = package["dependencies"].as_array().unwrap().iter().filter(|d| d["kind"].is_null()).map(name);
            (name(package), normal.collect())
        })
        .collect()
}

#[test]
fn every_crate_uses_only_those_that_it_may() {
    let found = dependencies();
    let known: BTreeSet<&str> = ALLOWED.iter().map(|(name, _)| *name).collect();
    assert_eq!(found.keys().map(String::as_str).collect::<BTreeSet<_>>(), known, "the list of crates has changed");
    for &(name, allowed) in ALLOWED {
        for dependency in found[name].iter().filter(|dependency| known.contains(dependency.as_str())) {
            assert!(allowed.contains(&dependency.as_str()), "{name} may not use {dependency}");
        }
    }
}

#[test]
fn each_foreign_world_has_one_door() {
    for (name, dependencies) in dependencies() {
        for (package, users) in ONLY {
            assert!(!dependencies.contains(package) || users.contains(&name.as_str()), "{name} may not use {package}");
        }
    }
}

/// The first names of all paths from the root of such a crate in a file, tests
/// and comments apart: of `crate::a::b` that is `a`, of `crate::{a::b, c}` both `a` and
/// `c`, of `shoal_cluster::d::e` it is `d`.
fn used_in(source: &str) -> BTreeSet<String> {
    let code = source.split("\n#[cfg(test)]\n").next().unwrap_or_default();
    let mut code: String = code.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
    for (name, _) in PEER_CRATES {
        code = code.replace(&format!("shoal_{name}::"), "crate::");
    }
    let mut used = BTreeSet::new();
    for path in code.split("crate::").skip(1) {
        let mut depth = 0;
        let mut is_first = true;
        let mut name = String::new();
        for letter in path.chars() {
            match letter {
                _ if letter.is_alphanumeric() || letter == '_' => name.push(letter),
                '{' if name.is_empty() => depth += 1,
                ' ' if name.is_empty() => {}
                _ => {
                    if is_first && !name.is_empty() {
                        used.insert(std::mem::take(&mut name));
                    }
                    name.clear();
                    depth -= i32::from(letter == '}');
                    is_first = letter == ',' && depth == 1;
                    if depth == 0 {
                        break;
                    }
                }
            }
        }
    }
    used
}

#[test]
fn every_module_of_a_peer_uses_only_those_that_it_may() {
    let node = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
    let mut wrong = Vec::new();
    for (root, file) in PEER_CRATES.iter().flat_map(|(_, folder)| {
        let root = node.join(folder).join("src");
        sources(&root).into_iter().map(move |file| (root.clone(), file))
    }) {
        let path = file.strip_prefix(&root).unwrap().to_string_lossy().into_owned();
        let module = path.split(['/', '.']).next().unwrap();
        if module == "lib" || path.split(['/', '.']).any(|part| part == "tests") {
            continue;
        }
        let Some((_, allowed)) = MODULES.iter().find(|(name, _)| *name == module) else {
            panic!("{path} is in no module: add '{module}' to the table, with the modules that it may use");
        };
        let source = fs::read_to_string(&file).unwrap();
        let others = used_in(&source).into_iter().filter(|used| used != module && !allowed.contains(&used.as_str()));
        wrong.extend(others.map(|used| format!("{path} uses '{used}'")));
    }
    assert!(wrong.is_empty(), "a module uses one that it may not:\n{}", wrong.join("\n"));
}

/// Checks that the modules in a folder, whose path in its crate is `prefix`, import in one direction.
fn check_order(folder: &str, prefix: &str, modules: &str) {
    let root = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/..")).join(folder);
    let level_of = |module: &str| modules.split(' ').position(|known| known == module);
    for file in sources(&root).into_iter().filter(|file| !file.ends_with("lib.rs")) {
        let path = file.strip_prefix(&root).unwrap().to_string_lossy().into_owned();
        let level = level_of(path.split(['/', '.']).next().unwrap());
        assert!(level.is_some(), "{folder}/{path} is in no listed module");
        for used in used_in(&fs::read_to_string(&file).unwrap().replace(prefix, "crate::")) {
            // The root of the engine re-exports items of all its layers. That of `jobs` has the shared state.
            let is_known = level_of(&used).is_some() || prefix != "crate::";
            assert!(is_known && level_of(&used) <= level, "{folder}/{path} may not use '{used}'");
        }
    }
}

#[test]
fn the_parts_of_jobs_import_in_one_direction() {
    check_order("peer/runtime/src/jobs", "crate::jobs::", JOB_PARTS);
}

#[test]
fn the_modules_of_the_engine_import_in_one_direction() {
    check_order("sql/engine/src", "crate::", ENGINE_MODULES);
}

#[test]
fn each_crate_has_a_folder_of_its_name_in_its_layer() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap();
    let mut levels = BTreeMap::new();
    for package in packages() {
        let name = package["name"].as_str().unwrap();
        let folder = Path::new(package["manifest_path"].as_str().unwrap()).parent().unwrap();
        let parts: Vec<&str> = folder.strip_prefix(root).unwrap().iter().filter_map(|it| it.to_str()).collect();
        let layer = match parts[..] {
            ["examples" | "fuzz", ..] => continue,
            ["node", layer @ "shoal"] | [layer @ "simulations"] => layer,
            ["node", layer, own] | [layer @ "protocol", own] if name == format!("shoal-{own}") => layer,
            _ => panic!("{name} must be in node/LAYER/{}", name.trim_start_matches("shoal-")),
        };
        let level = LAYERS.iter().position(|layers| layers.split(' ').any(|known| known == layer));
        levels.insert(name.to_owned(), level.unwrap_or_else(|| panic!("{layer} is no layer")));
    }
    for (name, dependencies) in dependencies() {
        for dependency in dependencies.iter().filter(|_| levels.contains_key(&name)) {
            assert!(levels.get(dependency) <= levels.get(&name), "{name} is in a lower layer than {dependency}");
        }
    }
}

#[test]
fn paths_from_the_root_of_a_crate_are_found() {
    let source = "use crate::a::b;\nuse shoal_cluster::{c, d::{e, f}, g};\n// crate::h\nlet x = crate::i::j();\n#[cfg(test)]\nmod tests { use crate::k; }";
    let found = used_in(source);
    assert_eq!(found.iter().map(String::as_str).collect::<Vec<_>>(), ["a", "c", "d", "g", "i"]);
}
