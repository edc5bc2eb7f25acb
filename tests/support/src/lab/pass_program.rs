//! A minimal XDP program that passes every packet.
//!
//! The ELF object is assembled here, so that labs need no eBPF compiler. It has four sections: the two instructions,
//! the license, the symbol table and the string table.

/// `r0 = XDP_PASS; exit`, which is what `return 2` compiles to.
const INSTRUCTIONS: [u8; 16] = [0xb7, 0, 0, 0, 2, 0, 0, 0, 0x95, 0, 0, 0, 0, 0, 0, 0];
const LICENCE: &[u8] = b"Dual MIT/GPL\0";
/// The string table. Names are separated by NUL bytes.
const NAMES: &[u8] = b"\0.strtab\0.symtab\0xdp\0license\0pass\0";

/// The section that contains the program.
pub const SECTION: &str = "xdp";

/// elf(5)
const HEADER_BYTES: usize = 64;
const SECTION_HEADER_BYTES: u16 = 64;
const SYMBOL_BYTES: u64 = 24;
const MACHINE_BPF: u16 = 247;
const RELOCATABLE: u16 = 1;
const PROGRAM_BITS: u32 = 1;
const SYMBOLS: u32 = 2;
const STRINGS: u32 = 3;
const ALLOCATED: u64 = 2;
const EXECUTABLE: u64 = 4;
const WRITABLE: u64 = 1;
/// `STB_GLOBAL` and `STT_FUNC`.
const GLOBAL_FUNCTION: u8 = 0x12;

/// A section other than the null section at index 0.
struct Section {
    name: &'static str,
    kind: u32,
    flags: u64,
    content: Vec<u8>,
    /// For the symbol table: the index of its string table, and the index of the first global symbol.
    names_and_first_global: (u32, u32),
    entry_bytes: u64,
}

/// The contents of the object file.
pub fn object() -> Vec<u8> {
    object_of(&INSTRUCTIONS)
}

/// Like [`object`], but with other instructions under the name `pass`.
pub fn object_of(instructions: &[u8]) -> Vec<u8> {
    let plain = |name, kind, flags, content: &[u8]| Section {
        name,
        kind,
        flags,
        content: content.to_vec(),
        names_and_first_global: (0, 0),
        entry_bytes: 0,
    };
    let sections = [
        plain(SECTION, PROGRAM_BITS, ALLOCATED | EXECUTABLE, instructions),
        plain("license", PROGRAM_BITS, ALLOCATED | WRITABLE, LICENCE),
        Section {
            names_and_first_global: (4, 1),
            entry_bytes: SYMBOL_BYTES,
            ..plain(".symtab", SYMBOLS, 0, &symbols(instructions.len()))
        },
        plain(".strtab", STRINGS, 0, NAMES),
    ];
    let mut contents = Vec::new();
    let mut headers = vec![0; usize::from(SECTION_HEADER_BYTES)];
    for section in &sections {
        pad(&mut contents);
        let (link, info) = section.names_and_first_global;
        headers.extend(offset_of_name(section.name).to_le_bytes());
        headers.extend(section.kind.to_le_bytes());
        headers.extend(section.flags.to_le_bytes());
        headers.extend(0_u64.to_le_bytes());
        headers.extend(((HEADER_BYTES + contents.len()) as u64).to_le_bytes());
        headers.extend((section.content.len() as u64).to_le_bytes());
        headers.extend(link.to_le_bytes());
        headers.extend(info.to_le_bytes());
        headers.extend(8_u64.to_le_bytes());
        headers.extend(section.entry_bytes.to_le_bytes());
        contents.extend(&section.content);
    }
    pad(&mut contents);
    [header(HEADER_BYTES + contents.len()), contents, headers].concat()
}

/// The ELF header. `sections_at` is the offset of the section header table.
fn header(sections_at: usize) -> Vec<u8> {
    // 64-bit, little-endian, version 1.
    let mut header = b"\x7fELF\x02\x01\x01".to_vec();
    header.resize(16, 0);
    header.extend(RELOCATABLE.to_le_bytes());
    header.extend(MACHINE_BPF.to_le_bytes());
    header.extend(1_u32.to_le_bytes());
    header.extend([0; 16]);
    header.extend((sections_at as u64).to_le_bytes());
    header.extend(0_u32.to_le_bytes());
    // No program headers. There are five sections, and the last one is the string table.
    for number in [HEADER_BYTES as u16, 0, 0, SECTION_HEADER_BYTES, 5, 4] {
        header.extend(number.to_le_bytes());
    }
    header
}

/// The symbol table: the null symbol, and the program at the start of section 1.
fn symbols(program_bytes: usize) -> Vec<u8> {
    let mut symbols = vec![0; SYMBOL_BYTES as usize];
    symbols.extend(offset_of_name("pass").to_le_bytes());
    symbols.extend([GLOBAL_FUNCTION, 0]);
    symbols.extend(1_u16.to_le_bytes());
    symbols.extend(0_u64.to_le_bytes());
    symbols.extend((program_bytes as u64).to_le_bytes());
    symbols
}

/// The offset of a name in `NAMES`.
fn offset_of_name(name: &str) -> u32 {
    let found = NAMES.windows(name.len() + 1).position(|window| {
        window.split_last().is_some_and(|(last, text)| *last == 0 && text == name.as_bytes())
    });
    u32::try_from(found.expect("every name is there")).expect("there are few")
}

/// Pads to the alignment of the next section.
fn pad(contents: &mut Vec<u8>) {
    contents.resize(contents.len().next_multiple_of(8), 0);
}
