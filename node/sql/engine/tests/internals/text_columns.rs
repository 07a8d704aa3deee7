//! Finding the columns that a query names.

use shoal_engine::internals::names;

#[test]
fn a_column_is_named_by_a_whole_word() {
    assert!(names("select sum(v) from t", "V") && names("v", "v") && names("select \"a b\"", "a b"));
    assert!(!names("select average from view", "v") && !names("select v_2", "v"));
}
