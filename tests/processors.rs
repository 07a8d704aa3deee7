//! `exp`, `sin` and their kin give the same bits on every processor, and with every C library.

use crate::mesh::{Mesh, Peer, SECRET, said};

/// Makes glibc run the code that it has for processors without fused multiply-add.
const OLD_PROCESSOR: (&str, &str) = ("GLIBC_TUNABLES", "glibc.cpu.hwcaps=-FMA,-AVX2,-FMA4,-AVX");

/// Starts a mesh of two peers, of which the second computes as on an old processor.
pub(crate) fn mixed_mesh(extra: &[&str]) -> Mesh {
    let mut mesh = Mesh::with(1, extra);
    let args = [&["--join", mesh.peers[0].address.as_str()], extra].concat();
    let old = Peer::start_among(mesh.dir.path(), "peer-2", SECRET, &args, &[OLD_PROCESSOR]);
    mesh.peers.push(old);
    mesh.settle();
    mesh
}

/// Returns the fingerprint of the functions' values at 5,000 points of this type. The peer computes them itself.
fn fingerprint(peer: &Peer, float: &str) -> String {
    let sql = format!(
        "SELECT exp(x), ln(x), log(x), log2(x), log10(x), power(x, y), cbrt(x), sin(x), cos(x), tan(x), cot(x), \
         asin(y), acos(y), atan(x), atan2(x, y), sinh(x), cosh(x), tanh(y) \
         FROM (SELECT (value / 499e0)::{float} AS x, (value / 5001e0)::{float} AS y FROM generate_series(1, 5000))"
    );
    let args = ["sql", &sql, "--format", "csv", "--stats"];
    let output = peer.shoal(&args);
    let stats = String::from_utf8_lossy(&output.stderr).into_owned();
    said(&args, output);
    stats.lines().find_map(|line| line.strip_prefix("fingerprint")).unwrap().trim().to_owned()
}

/// The values are pinned, so that this also compares the machines on which it runs.
#[test]
fn an_old_and_a_new_processor_compute_the_same_bits() {
    let mesh = mixed_mesh(&[]);
    for peer in &mesh.peers {
        assert_eq!(fingerprint(peer, "DOUBLE"), "ad377d9d3f05c20b5a45fb1f0cff9b3a", "{}", peer.name);
        assert_eq!(fingerprint(peer, "REAL"), "60ce552f7d30de248f1dba8a0ee89d75", "{}", peer.name);
        // The planner folds these. glibc has two results for each.
        let constants = "SELECT sin(8.85) AS s, cos(1.31) AS c, power(19.49, 1.5) AS p";
        let folded = peer.ok(&["sql", constants, "--format", "csv"]);
        assert_eq!(folded, "s,c,p\n0.5436484436660883,0.25785003253266964,86.04343873300276\n", "{}", peer.name);
    }
}

/// Define a function that this finds in `node/sql/functions/src/c_math.rs`.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[test]
fn the_binary_takes_no_inexact_function_from_the_system() {
    use crate::mesh::{SHOAL, isolated};

    // These have one right result. So have their twins for `float`, whose names end in `f`.
    const EXACT: &str = "ceil copysign fabs fdim fegetround fesetround floor fma fmax fmin fmod frexp ldexp llrint \
                         llround lrint lround modf nearbyint nextafter remainder rint round roundeven scalbn sqrt \
                         trunc";
    let is_exact = |name: &str| EXACT.split(' ').any(|exact| matches!(name.strip_prefix(exact), Some("" | "f")));

    // The loader prints "binding file SHOAL [0] to /lib/libm.so.6 [0]: normal symbol `exp' [GLIBC_2.29]".
    let output = isolated(SHOAL).arg("--version").env("LD_BIND_NOW", "1").env("LD_DEBUG", "bindings").output().unwrap();
    let (log, start) = (String::from_utf8_lossy(&output.stderr), format!("binding file {SHOAL} "));
    let imports: Vec<&str> = log.lines().filter_map(|line| Some(line.split_once(&start)?.1)).collect();
    assert!(imports.iter().any(|import| import.contains("/libc.so")), "the loader names no imports: {log}");
    let of_math = imports.iter().filter(|import| import.contains("/libm.so"));
    let names = of_math.filter_map(|import| Some(import.split_once('`')?.1.split_once('\'')?.0));
    let inexact: Vec<&str> = names.filter(|name| !is_exact(name)).collect();
    assert!(inexact.is_empty(), "the results of {inexact:?} depend on the machine");
}
