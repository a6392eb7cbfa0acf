import Bytes

/// A leaf of a schema, which has one chunk of pages in a file.
package struct ParquetColumn: Sendable, Equatable {
    package let fieldID: Int
    package let path: [String]
    package let type: PhysicalType
    /// The number of optional and repeated fields on the path; a value that is not null has it.
    package let maxDefinitionLevel: UInt8
    /// The number of repeated fields on the path.
    package let maxRepetitionLevel: UInt8
    let isText: Bool
}

/// A file's schema, as the footer's list of `SchemaElement` and as the columns that it implies.
package struct ParquetSchema: Sendable, Equatable {
    /// The most names in the path of a column; a list or a map takes two.
    package static let maxPathLength = 100

    /// In depth-first order.
    package let columns: [ParquetColumn]
    let encoded: [UInt8]
    /// The most bytes of a file's footer.
    package let footerBytes: Int

    package init(_ fields: [ParquetField]) {
        var writer = ThriftWriter()
        writer.structure {
            $0.field(1, listOf: .structure, count: fields.reduce(1) { $0 + $1.elementCount })
            $0.structure {
                $0.field(4, binary: "table".utf8)
                $0.field(5, int32: fields.count)
            }
            for field in fields { field.write(to: &$0) }
        }
        var reader = ByteReader(ByteSlice(writer.bytes))
        do {
            try self.init(elements: try ThriftValue(from: &reader)[1])
        } catch {
            preconditionFailure("a schema of \(fields.count) fields is invalid: \(error)")
        }
    }

    init(elements list: ThriftValue?) throws(MalformedParquet) {
        guard case .list(let elements, let bytes) = list, let root = elements.first else {
            throw MalformedParquet("it has no schema")
        }
        var rest = elements.dropFirst()
        var columns: [ParquetColumn] = []
        func visit(
            childrenOf group: ThriftValue,
            at path: [String],
            levels: (definition: UInt8, repetition: UInt8)
        ) throws(MalformedParquet) {
            for _ in 0..<(try group.count(5, of: "number of children")) {
                guard path.count < Self.maxPathLength, let element = rest.popFirst(),
                    let name = element[4]?.bytes, let repetition = element[3]?.integer
                else { throw MalformedParquet("its schema is incomplete or too deep") }
                let path = path + [String(decoding: name.array, as: UTF8.self)]
                let levels = (
                    definition: levels.definition + (repetition == Repetition.required ? 0 : 1),
                    repetition: levels.repetition + (repetition == Repetition.repeated ? 1 : 0)
                )
                guard element[1] != nil else {
                    try visit(childrenOf: element, at: path, levels: levels)
                    continue
                }
                let column = ParquetColumn(
                    fieldID: try element.count(9, of: "field id"),
                    path: path,
                    type: try Self.type(of: element),
                    maxDefinitionLevel: levels.definition,
                    maxRepetitionLevel: levels.repetition,
                    isText: element[6]?.integer == ConvertedType.utf8
                )
                columns.append(column)
            }
        }
        try visit(childrenOf: root, at: [], levels: (0, 0))
        guard rest.isEmpty else { throw MalformedParquet("its schema has surplus elements") }
        self.columns = columns
        encoded = bytes.array
        footerBytes = columns.reduce(bytes.count + 128) { sum, column in
            let bounds = 2 * (column.type.width ?? ColumnBounds.maxBytes)
            return column.path.reduce(sum + 64 + bounds) { $0 + 2 + $1.utf8.count }
        }
        // Each column repeats its path, so a small schema could ask for a huge footer.
        guard footerBytes <= 16 << 20 else { throw MalformedParquet("its schema is too large") }
    }

    private static func type(of element: ThriftValue) throws(MalformedParquet) -> PhysicalType {
        let types: [PhysicalType] = [
            .boolean, .int32, .int64, .float, .double, .byteArray, .fixed(element[2]?.integer ?? 0),
        ]
        guard let type = types.first(where: { $0.code == element[1]?.integer }),
            (1...16).contains(type.width ?? 1)
        else { throw MalformedParquet("a column has an unsupported type") }
        return type
    }
}

private enum Repetition {
    static let required = 0, optional = 1, repeated = 2
}

/// The annotations that older readers use in place of `LogicalType`.
private enum ConvertedType {
    static let utf8 = 0, map = 1, list = 3, decimal = 5, date = 6, timestampMicros = 10
}

extension ParquetField {
    fileprivate var elementCount: Int {
        let own = if case .structure = content { 1 } else { children.isEmpty ? 1 : 2 }
        return children.reduce(own) { $0 + $1.elementCount }
    }

    /// Writes the field's elements; a list or a map has the standard three levels.
    fileprivate func write(to writer: inout ThriftWriter) {
        let repetition = isRequired ? Repetition.required : Repetition.optional
        func writeGroup(converted: Int, logical: Int, repeated: String) {
            writer.structure {
                $0.field(3, int32: repetition)
                $0.field(4, binary: name.utf8)
                $0.field(5, int32: 1)
                $0.field(6, int32: converted)
                $0.field(9, int32: id)
                $0.field(10) { $0.field(logical) { _ in } }
            }
            writer.structure {
                $0.field(3, int32: Repetition.repeated)
                $0.field(4, binary: repeated.utf8)
                $0.field(5, int32: children.count)
            }
        }
        switch content {
        case .primitive(let type):
            writer.structure {
                $0.field(1, int32: type.physical.code)
                if case .fixed(let count) = type.physical { $0.field(2, int32: count) }
                $0.field(3, int32: repetition)
                $0.field(4, binary: name.utf8)
                type.writeConvertedType(to: &$0)
                $0.field(9, int32: id)
                type.writeLogicalType(to: &$0)
            }
        case .structure(let fields):
            writer.structure {
                $0.field(3, int32: repetition)
                $0.field(4, binary: name.utf8)
                $0.field(5, int32: fields.count)
                $0.field(9, int32: id)
            }
        case .list: writeGroup(converted: ConvertedType.list, logical: 3, repeated: "list")
        case .map: writeGroup(converted: ConvertedType.map, logical: 2, repeated: "key_value")
        }
        for child in children { child.write(to: &writer) }
    }
}

extension ParquetType {
    /// Local times get none, because the converted types mean UTC.
    fileprivate func writeConvertedType(to writer: inout ThriftWriter) {
        switch self {
        case .string: writer.field(6, int32: ConvertedType.utf8)
        case .date: writer.field(6, int32: ConvertedType.date)
        case .timestamp(isUTC: true): writer.field(6, int32: ConvertedType.timestampMicros)
        case .decimal(let precision, let scale):
            writer.field(6, int32: ConvertedType.decimal)
            writer.field(7, int32: scale)
            writer.field(8, int32: precision)
        default: break
        }
    }

    fileprivate func writeLogicalType(to writer: inout ThriftWriter) {
        func write(_ member: Int, _ body: (inout ThriftWriter) -> Void = { _ in }) {
            writer.field(10) { $0.field(member, structure: body) }
        }
        func writeMicroseconds(_ member: Int, isUTC: Bool) {
            write(member) {
                $0.field(1, bool: isUTC)
                $0.field(2) { $0.field(2) { _ in } }
            }
        }
        switch self {
        case .string: write(1)
        case .decimal(let precision, let scale):
            write(5) {
                $0.field(1, int32: scale)
                $0.field(2, int32: precision)
            }
        case .date: write(6)
        case .time: writeMicroseconds(7, isUTC: false)
        case .timestamp(let isUTC): writeMicroseconds(8, isUTC: isUTC)
        case .boolean, .int, .long, .float, .double, .binary: break
        }
    }
}
