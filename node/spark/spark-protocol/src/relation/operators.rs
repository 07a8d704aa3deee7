//! Decodes the methods of a DataFrame.

use bytes::Bytes;
use shoal_spark_plan::{
    Aggregate, Expression, Grouping, Join, JoinType, Pivot, RelationKind, SetOperation, SetOperator, Statistic,
    StreamStep, TABLE_VERSIONS_HINT, Unpivot, unsupported,
};
use shoal_types::Result;

use super::sources::{local, partitions, read};
use crate::data_type::decode_schema;
use crate::decoder::{PlanDecoder, count, decode, invalid, missing, no_jvm, options, text_pairs};
use crate::expression::python_function;
use crate::messages::relations::{self as messages, RelationKind as Kind};
use crate::table_function::table_function;

impl PlanDecoder<'_> {
    /// `seed` is for a sample that has none.
    pub(super) fn operator(&mut self, kind: Kind, seed: i64) -> Result<RelationKind> {
        use RelationKind as R;
        Ok(match kind {
            Kind::Read(it) => read(it)?,
            Kind::LocalRelation(it) => local(it)?,
            Kind::ChunkedCachedLocalRelation(it) => {
                R::Uploaded { data_hashes: it.data_hashes, schema_hash: it.schema_hash }
            }
            Kind::CachedRemoteRelation(it) => R::Checkpointed { id: it.relation_id },
            Kind::Range(it) => {
                R::Range { start: it.start, end: it.end, step: it.step, partitions: partitions(it.num_partitions)? }
            }
            Kind::UnresolvedTableValuedFunction(it) => {
                R::TableFunction { name: it.function_name.to_lowercase(), arguments: self.expressions(it.arguments)? }
            }
            Kind::Parse(it) => R::Parse {
                input: self.relation(it.input)?,
                format: enumerated(it.format, ["csv", "json", "xml"], "format")?.into(),
                schema: it.schema.map(decode_schema).transpose()?,
                options: options(it.options)?,
            },

            Kind::Project(it) => R::Project {
                input: match it.input {
                    Some(input) => self.relation(input)?,
                    None => self.plan.add(R::OneRow)?,
                },
                expressions: self.expressions(it.expressions)?,
            },
            Kind::WithColumns(it) => {
                R::WithColumns { input: self.relation(it.input)?, aliases: self.each(it.aliases, Self::alias)? }
            }
            Kind::Filter(it) => {
                R::Filter { input: self.relation(it.input)?, condition: self.expression(it.condition)? }
            }
            Kind::Aggregate(it) => R::Aggregate(Box::new(self.aggregate(it)?)),
            Kind::Sort(it) => R::Sort {
                input: self.relation(it.input)?,
                order: self.each(it.order, Self::sort_order)?,
                is_global: it.is_global,
            },

            Kind::Join(it) => self.join(it, false)?,
            Kind::LateralJoin(messages::LateralJoin { left, right, join_condition, join_type }) => {
                self.join(messages::Join { left, right, join_condition, join_type, ..Default::default() }, true)?
            }
            Kind::SetOp(it) => R::SetOperation(SetOperation {
                left: self.relation(it.left_input)?,
                right: self.relation(it.right_input)?,
                operator: {
                    use SetOperator::{Except, Intersect, Union};
                    enumerated(it.set_op_type, [Intersect, Union, Except], "set operation")?
                },
                is_all: it.is_all,
                by_name: it.by_name,
                allows_missing_columns: it.allow_missing_columns,
            }),
            Kind::Limit(it) => R::Limit { input: self.relation(it.input)?, rows: count(it.limit, "limit")?.into() },
            Kind::Offset(it) => R::Offset { input: self.relation(it.input)?, rows: count(it.offset, "offset")?.into() },
            Kind::Tail(it) => R::Tail { input: self.relation(it.input)?, rows: count(it.limit, "tail")?.into() },
            Kind::Deduplicate(it) if !it.all_columns_as_keys && it.column_names.is_empty() => {
                return Err(invalid("dropDuplicates has an empty list of columns"));
            }
            Kind::Deduplicate(it) if it.within_watermark => R::Stream(StreamStep::DeduplicateWithinWatermark {
                input: self.relation(it.input)?,
                columns: (!it.all_columns_as_keys).then_some(it.column_names),
            }),
            Kind::Deduplicate(it) => R::Deduplicate {
                input: self.relation(it.input)?,
                columns: (!it.all_columns_as_keys).then_some(it.column_names),
            },
            Kind::Sample(it) => R::Sample {
                input: self.relation(it.input)?,
                lower: it.lower_bound,
                upper: it.upper_bound,
                with_replacement: it.with_replacement,
                seed: it.seed.unwrap_or(seed),
                is_split: it.deterministic_order,
            },
            Kind::Repartition(it) if !it.shuffle && it.num_partitions > 1 => {
                let parameters = vec![shoal_spark_plan::Literal::Integer(it.num_partitions).into()];
                R::Hint { input: self.relation(it.input)?, name: "coalesce".into(), parameters }
            }
            Kind::Repartition(it) => R::Repartition {
                input: self.relation(it.input)?,
                partitions: partitions(Some(it.num_partitions))?,
                by: Vec::new(),
            },
            Kind::RepartitionByExpression(it) => R::Repartition {
                input: self.relation(it.input)?,
                partitions: partitions(it.num_partitions)?,
                by: self.expressions(it.partition_exprs)?,
            },
            Kind::Hint(it) if it.name == TABLE_VERSIONS_HINT => {
                // The same DataFrame reads the latest versions outside the hint, so the two share no relation.
                let outside = std::mem::take(&mut self.relations);
                let input = self.relation(it.input);
                self.relations = outside;
                R::Hint { input: input?, name: it.name, parameters: Vec::new() }
            }
            Kind::Hint(it) => {
                R::Hint { input: self.relation(it.input)?, name: it.name, parameters: self.expressions(it.parameters)? }
            }
            Kind::WithWatermark(it) => R::Stream(StreamStep::Watermark {
                input: self.relation(it.input)?,
                column: it.event_time,
                delay: it.delay_threshold,
            }),

            Kind::SubqueryAlias(it) => R::Alias { input: self.relation(it.input)?, alias: it.alias },
            Kind::ToDf(it) => R::ToDf { input: self.relation(it.input)?, names: it.column_names },
            // A rename is encoded as an entry of a map is.
            Kind::WithColumnsRenamed(it) => R::Rename {
                input: self.relation(it.input)?,
                renames: text_pairs(if it.renames.is_empty() { it.rename_columns_map } else { it.renames })?,
            },
            Kind::Drop(it) => R::Drop {
                input: self.relation(it.input)?,
                columns: self.expressions(it.columns)?,
                names: it.column_names,
            },
            Kind::ToSchema(it) => R::ToSchema { input: self.relation(it.input)?, schema: decode_schema(it.schema)? },
            Kind::Unpivot(it) => R::Unpivot(Box::new(Unpivot {
                input: self.relation(it.input)?,
                ids: Some(self.expressions(it.ids)?),
                values: it.values.map(|all| self.expressions(decode::<messages::Values>(all)?.values)).transpose()?,
                variable_name: it.variable_column_name,
                value_name: it.value_column_name,
                includes_nulls: true,
            })),
            Kind::Transpose(it) if it.index_columns.len() > 1 => return Err(invalid("transpose has several indices")),
            Kind::Transpose(it) => R::Transpose {
                input: self.relation(it.input)?,
                index: self.expressions(it.index_columns)?.pop(),
                values: None,
            },

            Kind::FillNa(it) => R::FillNa {
                input: self.relation(it.input)?,
                columns: it.cols,
                values: self.each(it.values, Self::literal)?,
            },
            Kind::DropNa(it) => R::DropNa {
                input: self.relation(it.input)?,
                columns: it.cols,
                non_nulls_min: it.min_non_nulls.map(|least| least.max(0).unsigned_abs()),
            },
            Kind::Replace(it) => R::Replace {
                input: self.relation(it.input)?,
                columns: it.cols,
                replacements: self.each(it.replacements, |decoder, bytes| {
                    let messages::Replacement { old_value, new_value } = decode(bytes)?;
                    Ok((decoder.literal(old_value)?, decoder.literal(new_value)?))
                })?,
            },
            Kind::Summary(it) => self.statistic(it.input, Statistic::Summary { statistics: it.statistics })?,
            Kind::Describe(it) => self.statistic(it.input, Statistic::Describe { columns: it.cols })?,
            Kind::Crosstab(it) => {
                self.statistic(it.input, Statistic::Crosstab { rows: it.col1, columns: it.col2, values: None })?
            }
            Kind::Cov(it) => self.statistic(it.input, Statistic::Covariance(it.col1, it.col2))?,
            Kind::Corr(it) if it.method.as_ref().is_some_and(|method| method != "pearson") => {
                return Err(unsupported("other correlations than Pearson's", ""));
            }
            Kind::Corr(it) => self.statistic(it.input, Statistic::Correlation(it.col1, it.col2))?,
            Kind::ApproxQuantile(messages::StatApproxQuantile { input, cols, probabilities, relative_error }) => {
                self.statistic(input, Statistic::ApproxQuantile { columns: cols, probabilities, relative_error })?
            }
            Kind::FreqItems(it) => {
                let support = it.support.unwrap_or(0.01);
                self.statistic(it.input, Statistic::FrequentItems { columns: it.cols, support })?
            }
            Kind::SampleBy(it) => {
                let fractions = self.each(it.fractions, |decoder, bytes| {
                    let messages::Fraction { stratum, fraction } = decode(bytes)?;
                    Ok((decoder.literal(stratum)?, fraction))
                })?;
                let (column, seed) = (self.expression(it.col)?, it.seed.unwrap_or(seed));
                self.statistic(it.input, Statistic::SampleBy { column, fractions, seed })?
            }

            Kind::MapPartitions(it) if it.is_barrier => return Err(unsupported("barrier execution", "")),
            Kind::MapPartitions(it) => {
                R::MapPartitions { input: self.relation(it.input)?, function: python_function(it.func)?.0 }
            }
            Kind::GroupMap(it) => self.map_groups([(it.input, it.grouping_expressions)], it.func)?,
            Kind::CoGroupMap(it) => {
                let inputs = [(it.input, it.input_grouping_expressions), (it.other, it.other_grouping_expressions)];
                self.map_groups(inputs, it.func)?
            }

            Kind::ShowString(it) => self.show(it, false)?,
            Kind::HtmlString(messages::HtmlString { input, num_rows, truncate }) => {
                self.show(messages::ShowString { input, num_rows, truncate, vertical: false }, true)?
            }

            Kind::CollectMetrics(it) => {
                R::Observed { input: self.relation(it.input)?, name: it.name, metrics: self.expressions(it.metrics)? }
            }
            Kind::ApplyInPandasWithState(_) => {
                return Err(unsupported("applyInPandasWithState", "keep the state in a table, by foreachBatch"));
            }
            Kind::CachedLocalRelation(_) => return Err(unsupported("large local data of clients before 4.1", "")),
            Kind::CommonInlineUserDefinedTableFunction(it) => {
                let (function, arguments) = table_function(it)?;
                R::PythonTable { function, arguments: self.expressions(arguments)? }
            }
            Kind::CommonInlineUserDefinedDataSource(_) => return Err(unsupported("data sources of Python", "")),
            Kind::AsOfJoin(_) => return Err(unsupported("as-of joins in Spark", "Shoal's SQL has ASOF JOIN")),
            Kind::RelationChanges(_) => return Err(unsupported("change feeds", "")),
            Kind::NearestByJoin(_) => return Err(unsupported("nearestByJoin", "")),
            Kind::MlRelation(_) => return Err(no_jvm("MLlib")),
            Kind::Extension(_) => return Err(unsupported("an extension in this place", "")),
            Kind::Sql(_) | Kind::Catalog(_) | Kind::WithRelations(_) => return Err(missing("operator")),
        })
    }

    fn aggregate(&mut self, it: messages::Aggregate) -> Result<Aggregate> {
        let input = self.relation(it.input)?;
        let grouping = match it.group_type {
            1 => Grouping::Keys,
            2 => Grouping::Rollup,
            3 => Grouping::Cube,
            4 => {
                let messages::Pivot { col, values } = decode(it.pivot)?;
                let values = self.each(values, |decoder, bytes| decoder.literal(bytes).map(Expression::from))?;
                let values = Some(values).filter(|values| !values.is_empty());
                Grouping::Pivot(Pivot { column: self.expression(col)?, values, groups_by_others: false })
            }
            5 => Grouping::Sets(self.each(it.grouping_sets, |decoder, set| {
                decoder.expressions(decode::<messages::GroupingSets>(set)?.grouping_set)
            })?),
            _ => return Err(missing("grouping")),
        };
        let (keys, outputs) = (self.expressions(it.grouping_expressions)?, self.expressions(it.aggregate_expressions)?);
        Ok(Aggregate { input, keys, grouping, outputs, is_select_list: false })
    }

    fn join(&mut self, it: messages::Join, is_lateral: bool) -> Result<RelationKind> {
        use JoinType::{Anti, Cross, Full, Inner, Left, Right, Semi};
        if it.join_data_type.is_some() {
            return Err(no_jvm("joinWith"));
        }
        Ok(RelationKind::Join(Box::new(Join {
            left: self.relation(it.left)?,
            right: self.relation(it.right)?,
            join_type: enumerated(it.join_type, [Inner, Full, Left, Right, Anti, Semi, Cross], "join")?,
            condition: it.join_condition.map(|condition| self.expression(condition)).transpose()?,
            using: it.using_columns,
            is_natural: false,
            is_lateral,
        })))
    }

    fn statistic(&mut self, input: Bytes, statistic: Statistic) -> Result<RelationKind> {
        Ok(RelationKind::Statistic { input: self.relation(input)?, statistic })
    }

    fn map_groups<const N: usize>(
        &mut self,
        inputs: [(Bytes, Vec<Bytes>); N],
        function: Bytes,
    ) -> Result<RelationKind> {
        let (function, _) = python_function(function)?;
        let inputs = inputs.into_iter().map(|(input, keys)| Ok((self.relation(input)?, self.expressions(keys)?)));
        Ok(RelationKind::MapGroups { inputs: inputs.collect::<Result<_>>()?, function })
    }

    fn show(&mut self, it: messages::ShowString, is_html: bool) -> Result<RelationKind> {
        let (rows, truncate) = (it.num_rows.max(0).unsigned_abs(), it.truncate.max(0).unsigned_abs());
        Ok(RelationKind::Show { input: self.relation(it.input)?, rows, truncate, is_vertical: it.vertical, is_html })
    }
}

/// Returns the value of an enum of the protocol. They count from 1.
fn enumerated<T: Copy, const N: usize>(number: i32, values: [T; N], what: &str) -> Result<T> {
    let at = usize::try_from(number).ok().and_then(|number| number.checked_sub(1));
    at.and_then(|at| values.get(at).copied()).ok_or_else(|| missing(what))
}
