//! Finds the pipelines in a list of commands, from its tokens.

use std::mem::take;
use std::ops::Range;

use crate::programs::shell::is_assignment;

/// One or more commands, joined by pipes.
#[derive(Debug, Default)]
pub(in crate::programs) struct Pipeline {
    pub(super) stages: Vec<Stage>,
    /// Whether its status is that of the whole script, as it is.
    pub(super) decides_script: bool,
    is_negated: bool,
}

/// A simple or compound command.
#[derive(Debug)]
pub(super) struct Stage {
    pub(super) range: Range<usize>,
    /// The program that it runs, without its folder.
    pub(super) name: String,
}

/// The list itself, or a compound command in it.
#[derive(Default)]
struct Block {
    pipeline: Pipeline,
    stage: Option<Stage>,
    is_case: bool,
    /// Text that holds no commands lasts until this token: a pattern of `case`, the head of `for`, or `[[ … ]]`.
    passive_until: Option<&'static str>,
}

/// Takes the tokens of a list in their order.
#[derive(Default)]
pub(in crate::programs) struct PipelineFinder {
    block: Block,
    outer: Vec<Block>,
    found: Vec<Pipeline>,
    /// Whether a reserved word would be an ordinary one here.
    is_within_command: bool,
    has_last_pipeline: bool,
}

impl PipelineFinder {
    /// Whether a pipe would join no commands here.
    pub(in crate::programs) fn is_passive(&self) -> bool {
        self.block.passive_until.is_some()
    }

    pub(in crate::programs) fn word(&mut self, word: &str, range: Range<usize>) {
        match (self.block.passive_until, word) {
            (Some("]]"), "]]") | (Some(")"), "esac") => self.close(range),
            (Some("do"), "do") => self.block.passive_until = None,
            (Some(_), _) => {}
            (None, _) if self.is_within_command => self.simple_word(word, range),
            (None, "if" | "while" | "until" | "{") => self.open(range, None),
            (None, "for") => self.open(range, Some("do")),
            (None, "case") => self.open(range, Some(")")),
            (None, "[[") => self.open(range, Some("]]")),
            (None, "fi" | "done" | "esac" | "}") => self.close(range),
            (None, "then" | "elif" | "else" | "do") => self.end_pipeline(),
            (None, "!") => self.block.pipeline.is_negated = true,
            (None, _) => self.simple_word(word, range),
        }
    }

    /// Takes an operator. `(` stands for all up to its `)`, and `<` for any redirection.
    pub(in crate::programs) fn operator(&mut self, operator: &str, range: Range<usize>) {
        match (self.block.passive_until, operator) {
            (Some(")"), "(" | ")") => self.block.passive_until = None,
            (Some(_), _) => {}
            (None, "(" | "<") => {
                self.extend(range);
                // The body of a function follows its parentheses.
                self.is_within_command = operator == "<";
            }
            (None, "|") => {
                self.block.pipeline.stages.extend(self.block.stage.take());
                self.is_within_command = false;
            }
            // A pipeline goes on in the line after a pipe.
            (None, "\n") if self.block.stage.is_none() => {}
            (None, _) => {
                self.end_pipeline();
                self.has_last_pipeline &= matches!(operator, ";" | "\n");
                self.block.passive_until = (operator == ";;" && self.block.is_case).then_some(")");
            }
        }
    }

    /// Returns nothing for a list with a compound command that is not closed, which the shell refuses.
    pub(in crate::programs) fn finish(mut self, is_script: bool) -> Vec<Pipeline> {
        self.end_pipeline();
        if let Some(last) = self.found.last_mut() {
            last.decides_script = is_script && self.has_last_pipeline && !last.is_negated;
        }
        if self.outer.is_empty() { self.found } else { Vec::new() }
    }

    fn simple_word(&mut self, word: &str, range: Range<usize>) {
        let stage = self.extend(range);
        if stage.name.is_empty() && !is_assignment(word) {
            stage.name = word.rsplit('/').next().unwrap_or(word).to_owned();
        }
        self.is_within_command = true;
    }

    fn extend(&mut self, range: Range<usize>) -> &mut Stage {
        let stage = self.block.stage.get_or_insert_with(|| Stage { range: range.clone(), name: String::new() });
        stage.range.end = range.end;
        stage
    }

    fn open(&mut self, range: Range<usize>, passive_until: Option<&'static str>) {
        self.extend(range);
        let inner = Block { is_case: passive_until == Some(")"), passive_until, ..Block::default() };
        self.outer.push(std::mem::replace(&mut self.block, inner));
    }

    fn close(&mut self, range: Range<usize>) {
        self.end_pipeline();
        self.block = self.outer.pop().unwrap_or_default();
        self.extend(range);
    }

    fn end_pipeline(&mut self) {
        self.is_within_command = false;
        let mut pipeline = take(&mut self.block.pipeline);
        if let Some(last) = self.block.stage.take() {
            pipeline.stages.push(last);
            self.found.push(pipeline);
            self.has_last_pipeline = true;
        }
    }
}
