//! The names of functions and kernels.

use shoal_spark_functions::internals::{families, kernels};

#[test]
fn no_name_stands_for_two_functions_or_kernels() {
    let names = families().flat_map(|family| family.functions).flat_map(|function| function.names.iter().copied());
    for mut names in [names.collect::<Vec<_>>(), kernels().map(|kernel| kernel.name).collect()] {
        names.sort_unstable();
        let twice: Vec<_> = names.windows(2).filter(|pair| pair[0] == pair[1]).collect();
        assert!(twice.is_empty(), "{twice:?}");
    }
}
