use bytes::Bytes;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use prost::Message;
use shoal_spark_plan::{EXPRESSION_DEPTH_MAX, PLAN_DEPTH_MAX, Plan, Query, Settings, SparkType, StructField};
use shoal_types::Result;

use crate::data_type::decode_type;
use crate::messages::expressions::{self, ExpressionKind, LiteralKind};
use crate::messages::relations::{self, RelationKind};
use crate::{decode_relation, encode_type};

fn encoded(message: impl Message) -> Bytes {
    message.encode_to_vec().into()
}

/// A chain of this many relations, with an expression of this depth in the last.
fn chain(relations: usize, depth: usize) -> Bytes {
    let relation = |kind| encoded(relations::Relation { common: Bytes::new(), kind: Some(kind) });
    let expression = |kind| encoded(expressions::Expression { kind: Some(kind) });
    let truth = encoded(expressions::Literal { data_type: None, kind: Some(LiteralKind::Boolean(true)) });
    let condition = (2..depth).fold(expression(ExpressionKind::Literal(truth)), |inner, _| {
        let not =
            expressions::UnresolvedFunction { function_name: "not".into(), arguments: vec![inner], is_distinct: false };
        expression(ExpressionKind::UnresolvedFunction(not))
    });
    let range = relation(RelationKind::Range(relations::Range { end: 9, step: 1, ..Default::default() }));
    let input =
        (2..relations).fold(range, |input, _| relation(RelationKind::Limit(relations::Limit { input, limit: 5 })));
    relation(RelationKind::Filter(relations::Filter { input, condition }))
}

fn query(bytes: Bytes) -> Result<Query> {
    let mut plan = Plan::default();
    let root = decode_relation(bytes, &mut plan)?;
    Ok(Query { plan, root, settings: Settings::default(), write: None, title: String::new() })
}

#[test]
fn a_plan_at_the_limits_reaches_the_engine_and_a_deeper_one_is_refused() {
    let deepest = query(chain(PLAN_DEPTH_MAX, EXPRESSION_DEPTH_MAX)).unwrap();
    assert!(Query::decode(&deepest.to_source().unwrap().bytes).unwrap() == deepest);
    for bytes in [chain(PLAN_DEPTH_MAX + 1, 2), chain(2, EXPRESSION_DEPTH_MAX + 1)] {
        assert!(query(bytes).is_err_and(|error| error.to_string().starts_with("[PLAN_TOO_LARGE]")));
    }
}

#[test]
fn a_type_is_decoded_as_it_was_encoded() {
    let price =
        StructField { is_nullable: false, ..StructField::new("a b", SparkType::Decimal { precision: 9, scale: 2 }) };
    let tags = StructField::new("", SparkType::map(SparkType::String, SparkType::array(SparkType::Null)));
    let data_type = SparkType::Struct(vec![price, StructField { metadata: Some(r#"{"k":1}"#.into()), ..tags }]);
    assert_eq!(decode_type(encode_type(&data_type)).unwrap(), data_type);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_damaged_plan_is_decoded_or_refused_as_the_clients_fault(edits: Vec<(prop::sample::Index, u8)>) {
        let mut bytes = chain(4, 4).to_vec();
        for (at, byte) in edits.into_iter().take(3) {
            *at.get_mut(&mut bytes) = byte;
        }
        if let Err(error) = query(bytes.into()) {
            prop_assert!(shoal_spark_plan::error_class(&error.to_string()).is_some(), "{error}");
        }
    }
}
