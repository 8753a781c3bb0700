//! Reads the instructions of code without running it. Validators repeat this, so it changes only with a revision.

use revm::bytecode::opcode::{
    CREATE, CREATE2, INVALID, JUMP, JUMPDEST, PUSH0, PUSH1, PUSH32, RETURN, REVERT, SELFDESTRUCT, STOP,
};

/// An instruction of the EVM.
#[derive(Clone, Copy)]
pub(crate) struct Instruction<'c> {
    pub(crate) opcode: u8,
    /// What a PUSH pushes.
    pub(crate) operand: &'c [u8],
}

/// Whether `code` has an instruction that creates a contract.
pub(crate) fn can_create(code: &[u8]) -> bool {
    reachable(code).any(|instruction| matches!(instruction.opcode, CREATE | CREATE2))
}

/// The code before the first INVALID. Solidity puts data behind that instruction, including the code of the contracts that it creates.
pub(crate) fn before_data(code: &[u8]) -> &[u8] {
    let instructions = all(code).take_while(|instruction| instruction.opcode != INVALID);
    &code[..instructions.map(|instruction| 1 + instruction.operand.len()).sum::<usize>()]
}

/// The instructions that may run. Compilers put data behind an instruction that ends a run, and only a JUMPDEST ends such a stretch.
pub(crate) fn reachable(code: &[u8]) -> impl Iterator<Item = Instruction<'_>> {
    let mut is_live = true;
    all(without_metadata(code)).filter(move |instruction| {
        let may_run = is_live || instruction.opcode == JUMPDEST;
        is_live = may_run && !matches!(instruction.opcode, STOP | JUMP | RETURN | REVERT | INVALID | SELFDESTRUCT);
        may_run
    })
}

/// All bytes of `code` as instructions, even if they are data.
pub(crate) fn all(mut code: &[u8]) -> impl Iterator<Item = Instruction<'_>> {
    std::iter::from_fn(move || {
        let (&opcode, rest) = code.split_first()?;
        let size = if (PUSH1..=PUSH32).contains(&opcode) { usize::from(opcode - PUSH0) } else { 0 };
        let (operand, rest) = rest.split_at(size.min(rest.len()));
        code = rest;
        Some(Instruction { opcode, operand })
    })
}

/// Solidity ends code with a small map of CBOR, followed by its size in two bytes. The hash in that map may look like any instruction.
fn without_metadata(code: &[u8]) -> &[u8] {
    let Some((rest, size)) = code.split_last_chunk() else { return code };
    let Some(start) = rest.len().checked_sub(usize::from(u16::from_be_bytes(*size))) else { return code };
    if matches!(rest.get(start), Some(0xa1..=0xa4)) { &rest[..start] } else { code }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::hex;

    use super::*;

    #[test]
    fn data_is_not_taken_for_a_creation() {
        for (code, expected) in [
            ("5f5f5ff0", true),
            ("005b5ff5", true),
            ("61f0f500", false),
            ("00fef0", false),
            ("00fea15bf00003", false),
            ("7f00", false),
        ] {
            assert_eq!(can_create(&hex::decode(code).unwrap()), expected, "{code}");
        }
    }
}
