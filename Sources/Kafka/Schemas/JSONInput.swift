import JSONParsing

extension ExactJSON {
    init(schema text: String, limits: SchemaLimits) throws(SchemaError) {
        do {
            try self.init(
                parsing: Array(text.utf8),
                maxDepth: limits.depth,
                maxValues: limits.steps
            )
        } catch {
            throw .schema(error.reason)
        }
        try checkCombiningMarks(limits)
    }

    init(data bytes: [UInt8], limits: SchemaLimits) throws(SchemaError) {
        do {
            try self.init(parsing: bytes, maxDepth: limits.depth, maxValues: limits.steps)
        } catch {
            // The parser names a column; a field is more useful.
            try ExactJSON(keepingFaults: bytes, limits: limits)?.checkFaults()
            throw .data(error.reason)
        }
    }

    /// Comparing or hashing a `String` sorts each run of combining marks, in quadratic time.
    func checkCombiningMarks(_ limits: SchemaLimits) throws(SchemaError) {
        switch self {
        case .string(let text) where text.utf8.count > limits.combiningMarks:
            var run = 0
            for scalar in text.unicodeScalars {
                let isMark =
                    scalar.value >= 0x300
                    && (scalar.properties.generalCategory == .nonspacingMark
                        || scalar.properties.canonicalCombiningClass != .notReordered)
                run = isMark ? run + 1 : 0
                guard run <= limits.combiningMarks else {
                    throw .limit(
                        "a string has more than \(limits.combiningMarks) combining marks in a row"
                    )
                }
            }
        case .array(let items): for item in items { try item.checkCombiningMarks(limits) }
        case .object(let members):
            for (name, value) in members {
                try ExactJSON.string(name).checkCombiningMarks(limits)
                try value.checkCombiningMarks(limits)
            }
        default: break
        }
    }

    var isNull: Bool { if case .null = self { true } else { false } }

    /// For messages.
    ///
    /// It does not grow with the value.
    var summary: String {
        switch self {
        case .null, .bool: text
        case .number(let digits): excerpt(digits)
        case .string(let text): ExactJSON.string(excerpt(text)).text
        case .array: "an array"
        case .object: "an object"
        }
    }
}
