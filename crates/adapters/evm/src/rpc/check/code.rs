//! Reads from a contract's code which functions it has, and how many topics its events have.

use std::collections::BTreeSet;

use alloy_primitives::{B256, Selector, U256};
use revm::bytecode::opcode::{
    DUP1, DUP2, DUP16, EQ, JUMP, JUMPI, LOG1, LOG4, OpCode, PUSH0, PUSH3, PUSH4, PUSH32, SUB, SWAP1, SWAP16, XOR,
};

/// The most instructions that a check follows to find the LOG of one event. Encoding its data takes some hundred.
const FOLLOWED_MAX: usize = 4_000;

/// The most words on the stack while a check follows code. Each branch copies them, and compilers use far fewer.
const STACK_WORDS_MAX: usize = 96;

/// The work of [`topic_counts`] beside reading the code, as gas.
pub(super) const SEARCH_GAS: u64 = 100 * FOLLOWED_MAX as u64;

/// The words that the followed code has pushed as constants. All others are unknown.
type Stack = Vec<Option<U256>>;

#[derive(Clone, Copy)]
struct Instruction<'c> {
    position: usize,
    opcode: u8,
    /// What a PUSH pushes.
    operand: &'c [u8],
}

/// The selectors with which `code` compares its input. Those that it only sends to other contracts are followed by no comparison.
pub(super) fn selectors(code: &[u8]) -> BTreeSet<Selector> {
    let is_compared = |push: &Instruction<'_>| {
        matches!(code.get(push.end()..), Some([EQ | XOR | SUB, ..] | [DUP2, EQ | XOR | SUB, ..]))
    };
    // Compilers push a constant without its leading zeros.
    let pushes = instructions(code).filter(|instruction| matches!(instruction.opcode, PUSH3 | PUSH4));
    pushes.filter(is_compared).map(|push| Selector::left_padding_from(push.operand)).collect()
}

/// Whether `code` contains `constant`. Compilers push a constant without its leading zeros.
pub(super) fn has_constant(code: &[u8], constant: &[u8]) -> bool {
    let significant = &constant[constant.iter().take_while(|byte| **byte == 0).count()..];
    memchr::memmem::find(code, significant).is_some()
}

/// The numbers of topics with which `code` logs the event `topic`. The result is empty if the code computes or copies that constant.
///
/// The LOG need not be near the constant, because compilers share the ends of functions. So this follows all branches from there.
pub(super) fn topic_counts(code: &[u8], topic: B256) -> BTreeSet<u8> {
    let starts = instructions(code).filter(|instruction| instruction.operand == topic.as_slice());
    let mut branches: Vec<(usize, Stack)> = starts.map(|push| (push.position, Stack::new())).collect();
    let mut visited = BTreeSet::new();
    let mut counts = BTreeSet::new();
    for _ in 0..FOLLOWED_MAX {
        let Some((position, mut stack)) = branches.pop() else { break };
        let Some(instruction) = Instruction::at(code, position) else { continue };
        let Some(operands) = instruction.apply(&mut stack) else { continue };
        let destination = operands.first().copied().flatten().map(|word| word.saturating_to::<usize>());
        match instruction.opcode {
            LOG1..=LOG4 if operands[2] == Some(topic.into()) => {
                counts.insert(instruction.opcode - LOG1 + 1);
            }
            JUMP => branches.extend(destination.map(|destination| (destination, stack))),
            JUMPI if !visited.insert((position, stack.clone())) => {}
            JUMPI => {
                branches.extend(destination.map(|destination| (destination, stack.clone())));
                branches.push((instruction.end(), stack));
            }
            _ => branches.push((instruction.end(), stack)),
        }
    }
    counts
}

fn instructions(code: &[u8]) -> impl Iterator<Item = Instruction<'_>> {
    std::iter::successors(Instruction::at(code, 0), |previous| Instruction::at(code, previous.end()))
}

impl<'c> Instruction<'c> {
    fn at(code: &'c [u8], position: usize) -> Option<Self> {
        let (&opcode, rest) = code.get(position..)?.split_first()?;
        let size = if matches!(opcode, PUSH0..=PUSH32) { usize::from(opcode - PUSH0) } else { 0 };
        Some(Self { position, opcode, operand: rest.get(..size)? })
    }

    const fn end(&self) -> usize {
        self.position + 1 + self.operand.len()
    }

    /// Changes the stack, and returns the operands from the top down. `None` if the branch ends here.
    fn apply(&self, stack: &mut Stack) -> Option<Stack> {
        let opcode = OpCode::new(self.opcode)?;
        if opcode.info().is_terminating() || stack.len() > STACK_WORDS_MAX {
            return None;
        }
        let input_count = usize::from(opcode.inputs());
        // The words from before the start are unknown.
        while stack.len() < input_count {
            stack.insert(0, None);
        }
        let deepest = stack.len() - input_count;
        match self.opcode {
            PUSH0..=PUSH32 => stack.push(Some(U256::from_be_slice(self.operand))),
            DUP1..=DUP16 => stack.push(stack[deepest]),
            SWAP1..=SWAP16 => stack.swap(deepest, deepest + input_count - 1),
            _ => {
                let operands = stack.drain(deepest..).rev().collect();
                stack.resize(deepest + usize::from(opcode.outputs()), None);
                return Some(operands);
            }
        }
        Some(Stack::new())
    }
}
