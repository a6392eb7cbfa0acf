import Arguments
import Platform

/// A value with its form for people and its form for programs.
struct Cell: Sendable, ExpressibleByStringInterpolation {
    /// Not escaped yet.
    let text: String
    let json: JSONValue

    init(text: String, json: JSONValue) {
        self.text = text
        self.json = json
    }

    init(stringLiteral text: String) { self = .text(text) }

    static let none = Cell(text: "-", json: .null)

    static func text(_ text: String?) -> Cell {
        text.map { Cell(text: $0, json: .string($0)) } ?? .none
    }

    static func integer(_ number: (some BinaryInteger)?) -> Cell {
        number.map { Cell(text: "\($0)", json: .integer($0)) } ?? .none
    }

    static func bool(_ value: Bool) -> Cell { Cell(text: value ? "yes" : "no", json: .bool(value)) }

    /// `1.5 GiB` for people, the number of bytes for programs.
    static func size(_ bytes: (some BinaryInteger)?) -> Cell {
        bytes.map { Cell(text: ByteSize.rounded($0), json: .integer($0)) } ?? .none
    }

    /// UTC for people, milliseconds since 1970 for programs.
    static func time(milliseconds: Int64?) -> Cell {
        milliseconds.map { Cell(text: UTCText.iso8601(milliseconds: $0), json: .integer($0)) }
            ?? .none
    }

    static func list(_ cells: [Cell]) -> Cell {
        Cell(
            text: cells.isEmpty ? "-" : cells.map(\.text).joined(separator: ","),
            json: .array(cells.map(\.json))
        )
    }

    var isNumeric: Bool {
        switch json {
        case .integer, .number, .null: true
        default: false
        }
    }
}

/// A result that can be printed in either format.
protocol Printable {
    /// The escaped text, with a newline after each line.
    var text: String { get }
    var json: JSONValue { get }
}

/// A result whose text and JSON are made separately.
struct Rendered: Printable {
    /// Escaped already.
    let text: String
    let json: JSONValue
}

extension Rendered {
    init(lines: [String], json: JSONValue) { self.init(text: lines.escapedLines, json: json) }
}

/// Aligned columns, or an array of objects; a column `log_end` is headed `LOG-END`.
struct Table: Printable, Sendable {
    let columns: [String]
    private(set) var rows: [[Cell]] = []

    init(_ columns: [String], rows: [[Cell]] = []) {
        self.columns = columns
        for row in rows { append(row) }
    }

    mutating func append(_ row: [Cell]) {
        precondition(row.count == columns.count, "\(row.count) cells for the columns \(columns)")
        rows.append(row)
    }

    var json: JSONValue {
        .array(rows.map { row in .object(zip(columns, row).map { (name: $0, value: $1.json) }) })
    }

    var text: String {
        let isNumeric = columns.indices.map { column in
            rows.allSatisfy { $0[column].isNumeric } && rows.contains { $0[column].text != "-" }
        }
        return Self.aligned([columns.map(Self.heading)] + rows.map { $0.map(\.text) }, isNumeric)
    }

    static func heading(_ name: String) -> String {
        String(name.uppercased().map { $0 == "_" ? "-" : $0 })
    }

    static func aligned(_ lines: [[String]], _ isRightAligned: [Bool]) -> String {
        let lines = lines.map { $0.map { TerminalText.escaped($0) } }
        let widths = isRightAligned.indices.map { column in
            lines.reduce(0) { max($0, TerminalText.width($1[column])) }
        }
        var text = ""
        for line in lines {
            for (column, cell) in line.enumerated() {
                let padding = String(
                    repeating: " ",
                    count: widths[column] - TerminalText.width(cell)
                )
                text += isRightAligned[column] ? padding + cell : cell
                if column < line.count - 1 {
                    text += isRightAligned[column] ? "  " : padding + "  "
                }
            }
            while text.utf8.last == UInt8(ascii: " ") { text.unicodeScalars.removeLast() }
            text += "\n"
        }
        return text
    }
}

/// The description of one item: named values, then named tables; in JSON, one object.
struct Details: Printable, Sendable {
    var fields: [(name: String, value: Cell)]
    var tables: [(name: String, table: Table)]

    init(_ fields: KeyValuePairs<String, Cell>, tables: KeyValuePairs<String, Table> = [:]) {
        self.fields = fields.map { ($0.key, $0.value) }
        self.tables = tables.map { ($0.key, $0.value) }
    }

    var json: JSONValue {
        .object(
            fields.map { (name: $0.name, value: $0.value.json) }
                + tables.map { (name: $0.name, value: $0.table.json) }
        )
    }

    var text: String {
        let head = Table.aligned(
            fields.map { [Table.heading($0.name), $0.value.text] },
            [false, false]
        )
        let blocks =
            [head] + tables.filter { !$0.table.rows.isEmpty }.map { Self.text(of: $0.table) }
        return blocks.filter { !$0.isEmpty }.joined(separator: "\n")
    }

    /// A single column holds messages, so its name begins each line instead of heading them.
    private static func text(of table: Table) -> String {
        guard table.columns.count == 1 else { return table.text }
        return table.rows.map { "\(table.columns[0]): \($0[0].text)" }.escapedLines
    }
}
