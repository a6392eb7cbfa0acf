/// Recognizes the texts that release 0.3.0 stored, whose indexes count every type.
///
/// Stored records depend on the result, so these rules never change, whatever the printer does.
enum ProtobufLayout {
    private typealias Line = ArraySlice<UInt8>

    private static let scalars = Set(
        [
            "double", "float", "int32", "int64", "uint32", "uint64", "sint32", "sint64", "fixed32",
            "fixed64", "sfixed32", "sfixed64", "bool", "string", "bytes",
        ].map { Array($0.utf8)[...] }
    )

    /// One statement per line, two spaces per level, fixed blank lines, full type names and no
    /// comments.
    ///
    /// The kind of line ending and trailing blank lines are ignored, because an export may change
    /// them.
    static func isOfRelease03(_ text: String) -> Bool {
        guard text.utf8.starts(with: #"syntax = "proto"#.utf8) else { return false }
        var (depth, blanks) = (0, 0)
        var previous: Line = []
        for whole in Array(text.utf8).split(separator: 0x0a, omittingEmptySubsequences: false) {
            let indented = whole.last == 0x0d ? whole.dropLast() : whole
            guard !indented.isEmpty else {
                blanks += 1
                continue
            }
            let line = indented.drop { $0 == 0x20 }
            let (opens, closes) = (ends(line, " {"), equals(line, "}"))
            if closes { depth -= 1 }
            guard indented.count - line.count == 2 * depth, line.first != UInt8(ascii: "/"),
                opens || closes || ends(line, ";"), hasFullType(line),
                blankLines(between: previous, and: line, depth: depth).contains(blanks)
            else { return false }
            if opens { depth += 1 }
            (previous, blanks) = (line, 0)
        }
        return true
    }

    private static func blankLines(
        between previous: Line,
        and line: Line,
        depth: Int
    ) -> ClosedRange<Int> {
        if ends(previous, "{") || equals(line, "}") || depth == 0 && begins(line, ["package "]) {
            return 0...0
        }
        if ends(line, " {"), begins(line, ["message ", "enum ", "service "]) { return 1...1 }
        return depth == 0 || equals(previous, "}") ? 0...1 : 0...0
    }

    /// Also true for a line that declares no field.
    private static func hasFullType(_ line: Line) -> Bool {
        var words = line.split(separator: 0x20, maxSplits: 4)[...]
        if begins(line, ["optional ", "required ", "repeated "]) { words = words.dropFirst() }
        let isMap = words.first.map { begins($0, ["map<"]) } == true
        if isMap { words = words.dropFirst() }
        guard let first = words.first, let third = words.dropFirst(2).first, equals(third, "="),
            !["option", "group", "reserved", "import"].contains(where: { equals(first, $0) })
        else { return true }
        return first.first == UInt8(ascii: ".") || scalars.contains(first.dropLast(isMap ? 1 : 0))
    }

    private static func equals(_ bytes: Line, _ text: String) -> Bool {
        bytes.elementsEqual(text.utf8)
    }

    private static func begins(_ line: Line, _ prefixes: [String]) -> Bool {
        prefixes.contains { line.starts(with: $0.utf8) }
    }

    private static func ends(_ line: Line, _ suffix: String) -> Bool {
        equals(line.suffix(suffix.utf8.count), suffix)
    }
}
