//! Parts of the engine, each by itself.

mod assign;
mod balance;
mod cancellable_rules;
mod decimal_constants;
mod lossless;
mod partition_counts;
mod program_input;
mod program_resume;
mod program_row_tasks;
mod program_splits;
mod session_pool;
mod stored_options;
mod task_memory;
mod text_columns;
mod time_slices;
mod window_operator;
