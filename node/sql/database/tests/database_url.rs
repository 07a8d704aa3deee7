//! The URLs of databases.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use shoal_database::DatabaseUrl;
use shoal_database::internals::table_and_query;

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_table_is_decoded_and_a_query_is_not(text in "[a2é%&=?#+\"']{1,8}") {
        let encoded = utf8_percent_encode(&text, NON_ALPHANUMERIC);
        let (table, _) = table_and_query(&format!("postgres://h/d?table={encoded}&user=u")).unwrap();
        let (_, query) = table_and_query(&format!("postgres://h/d?user=u&query={text}")).unwrap();
        prop_assert_eq!((table, query), (Some(text.clone()), Some(text)));
    }

    #[test]
    fn a_password_is_refused_and_not_quoted(password in "[1/@:?&=#%]{0,2}hush[/@:?&=#%]{0,2}hush") {
        for url in [format!("postgres://u:{password}@h/d?table=t"), format!("postgres://h/d?password={password}")] {
            let error = format!("{:?}", DatabaseUrl::parse(&url).unwrap_err());
            prop_assert!(!error.contains("hush"), "{}", error);
        }
    }
}
