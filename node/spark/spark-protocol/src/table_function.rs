//! Decodes table functions of Python, and the tables among their arguments.

use bytes::Bytes;
use shoal_spark_plan::{PythonFunction, SubqueryKind, unsupported};
use shoal_types::Result;

use crate::data_type::decode_type;
use crate::decoder::{PlanDecoder, decode};
use crate::messages::expressions::TableArgOptions;
use crate::messages::relations::{CommonInlineUserDefinedTableFunction, PythonUdtf};

/// Returns the function and its arguments.
pub(crate) fn table_function(bytes: Bytes) -> Result<(Box<PythonFunction>, Vec<Bytes>)> {
    let message: CommonInlineUserDefinedTableFunction = decode(bytes)?;
    let PythonUdtf { return_type, eval_type, command, python_ver } = decode(message.python_udtf)?;
    let returns = return_type.ok_or_else(|| unsupported("table functions with `analyze`", "give a returnType"))?;
    let function = PythonFunction {
        name: message.function_name,
        eval_type,
        command,
        returns: decode_type(returns)?,
        python_version: python_ver,
        is_deterministic: message.deterministic,
    };
    Ok((Box::new(function), message.arguments))
}

impl PlanDecoder<'_> {
    pub(crate) fn table_argument(&mut self, options: Bytes) -> Result<SubqueryKind> {
        let TableArgOptions { partition_spec, order_spec, with_single_partition } = decode(options)?;
        let partition =
            Some(self.expressions(partition_spec)?).filter(|keys| with_single_partition || !keys.is_empty());
        Ok(SubqueryKind::Table { partition, order: self.each(order_spec, Self::sort_order)? })
    }
}
