import Glibc

/// The statement that begins at a line of a source file; `nil` if the file cannot be read.
///
/// The formatter indents every further line of a statement, except one that closes a bracket.
func sourceOfStatement(in path: String, at line: Int) -> String? {
    guard let file = fopen(path, "r") else { return nil }
    defer { fclose(file) }
    var bytes: [UInt8] = []
    while case let byte = fgetc(file), byte != EOF { bytes.append(UInt8(byte)) }
    let lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        .dropFirst(line - 1).map { String(decoding: $0, as: UTF8.self) }
    guard let first = lines.first else { return nil }
    let margin = first.prefix { $0 == " " }
    let rest = lines.dropFirst().prefix { next in
        [" ", ")", "}", "]"].contains { next.hasPrefix(margin + $0) }
    }
    return ([first] + rest).map { $0.dropFirst(margin.count) }.joined(separator: "\n")
}
