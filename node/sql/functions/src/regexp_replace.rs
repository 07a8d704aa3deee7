//! Reads the replacement of `regexp_replace` as SQL does.
//!
//! `\1` is a group, `\0` or `\&` the whole match, `\\` a backslash, and `$` a dollar sign.
//! DataFusion passes `$` on to its regex library, where it names a group.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, StringArray};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;
use datafusion::functions::regex;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature};

use crate::kernel::over_arrays;
use crate::regexp_iteration::replace_with_flags;

pub(crate) fn regexp_replace() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(RegexpReplace { plain: regex::regexp_replace() }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct RegexpReplace {
    plain: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for RegexpReplace {
    fn name(&self) -> &str {
        self.plain.name()
    }

    fn signature(&self) -> &Signature {
        self.plain.signature()
    }

    fn coerce_types(&self, types: &[DataType]) -> DfResult<Vec<DataType>> {
        self.plain.coerce_types(types)
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        self.plain.return_type(types)
    }

    fn invoke_with_args(&self, mut args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        if let Some(replacement) = args.args.get_mut(2) {
            *replacement = over_arrays(std::slice::from_ref(replacement), |texts| translate_all(&texts[0]))?;
        }
        match args.args.len() {
            4 => over_arrays(&args.args, |arrays| Ok(cast(&replace_with_flags(arrays)?, args.return_type())?)),
            _ => self.plain.invoke_with_args(args),
        }
    }
}

fn translate_all(replacements: &ArrayRef) -> DfResult<ArrayRef> {
    let texts = cast(replacements, &DataType::Utf8)?;
    let translated: StringArray = texts.as_string::<i32>().iter().map(|text| text.map(translate)).collect();
    Ok(cast(&translated, replacements.data_type())?)
}

/// Translates a replacement into the syntax of the regex library.
fn translate(replacement: &str) -> String {
    let (mut translated, mut signs) = (String::new(), replacement.chars().peekable());
    while let Some(sign) = signs.next() {
        match sign {
            '$' => translated.push_str("$$"),
            '\\' => match signs.next_if(|next| matches!(next, '0'..='9' | '&' | '\\')) {
                Some('&') => translated.push_str("${0}"),
                Some(group @ '0'..='9') => translated.extend(['$', '{', group, '}']),
                // No group has this name, so it is empty. It keeps DataFusion from joining the backslash to a digit.
                _ => translated.push_str("\\${-}"),
            },
            other => translated.push(other),
        }
    }
    translated
}
