//! The lines of `--each` as the leaf of a plan.

use std::fmt;
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use datafusion::common::{Result as DfResult, internal_datafusion_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::EquivalenceProperties;
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties};
use futures::stream;
use serde::{Deserialize, Serialize};
use shoal_arrow::leaf_plan_methods;
use shoal_arrow::object_pieces::{piece, pieces_schema};

/// Numbered lines, in partitions.
///
/// Each task decodes the whole list with its plan. So the list is two flat buffers, which are
/// decoded by one copy each, and a task looks at its own lines only.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArgumentList {
    /// Each line as its number, its length and its bytes.
    lines: Bytes,
    /// Where each partition begins in `lines`, and where the last one ends.
    offsets: Bytes,
}

impl ArgumentList {
    pub fn new(partitions: &[Vec<(u32, Vec<u8>)>]) -> Self {
        let (mut lines, mut offsets) = (BytesMut::new(), BytesMut::new());
        for partition in partitions {
            offsets.put_u64(lines.len() as u64);
            for (number, line) in partition {
                lines.put_u32(*number);
                lines.put_u64(line.len() as u64);
                lines.put_slice(line);
            }
        }
        offsets.put_u64(lines.len() as u64);
        Self { lines: lines.freeze(), offsets: offsets.freeze() }
    }

    fn partitions(&self) -> usize {
        (self.offsets.len() / size_of::<u64>()).saturating_sub(1)
    }

    fn lines_of(&self, partition: usize) -> Option<Vec<(u32, &[u8])>> {
        let length = |bytes: &mut &[u8]| usize::try_from(bytes.try_get_u64().ok()?).ok();
        let mut offsets = self.offsets.get(partition * size_of::<u64>()..)?;
        let mut rest = self.lines.get(length(&mut offsets)?..length(&mut offsets)?)?;
        let mut lines = Vec::new();
        while let Ok(number) = rest.try_get_u32() {
            let bytes = length(&mut rest)?;
            lines.push((number, rest.split_off(..bytes)?));
        }
        Some(lines)
    }
}

/// Gives each line as one piece of an object that is named by the line's number.
#[derive(Debug)]
pub struct ArgumentsExec {
    pub list: ArgumentList,
    properties: Arc<PlanProperties>,
}

impl ArgumentsExec {
    pub fn new(list: ArgumentList) -> Self {
        let properties = Arc::new(PlanProperties::new(
            EquivalenceProperties::new(pieces_schema()),
            Partitioning::UnknownPartitioning(list.partitions()),
            EmissionType::Incremental,
            Boundedness::Bounded,
        ));
        Self { list, properties }
    }
}

impl DisplayAs for ArgumentsExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ArgumentsExec: partitions={}", self.list.partitions())
    }
}

impl ExecutionPlan for ArgumentsExec {
    fn name(&self) -> &'static str {
        "ArgumentsExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    leaf_plan_methods!();

    fn execute(&self, partition: usize, _: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let lines = self.list.lines_of(partition);
        let lines = lines.ok_or_else(|| internal_datafusion_err!("a list of lines has no partition {partition}"))?;
        let schema = self.schema();
        let pieces: Vec<DfResult<_>> =
            lines.into_iter().map(|(number, line)| Ok(piece(&schema, &number.to_string(), line.to_vec())?)).collect();
        Ok(Box::pin(RecordBatchStreamAdapter::new(schema, stream::iter(pieces))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_has_its_own_lines_with_their_numbers() {
        let list = ArgumentList::new(&[vec![(1, b"a".to_vec()), (3, Vec::new())], vec![], vec![(9, b"\xff".to_vec())]]);
        assert_eq!(list.partitions(), 3);
        assert_eq!(list.lines_of(0).unwrap(), [(1, &b"a"[..]), (3, b"")]);
        assert_eq!(list.lines_of(1).unwrap(), []);
        assert_eq!(list.lines_of(2).unwrap(), [(9, &b"\xff"[..])]);
        assert_eq!(list.lines_of(3), None);
    }
}
