import Schemas

/// Writes the events of a value on one line: `( 1 'a' null [ 2 3 ] )`, with a map as a list.
struct PrintingSink: ValueSink {
    private(set) var words: [String] = []
    private var records: Set<Int> = []

    init(_ type: ValueType) { addRecords(of: type) }

    private mutating func addRecords(of type: ValueType) {
        switch type.shape {
        case .leaf: break
        case .list(let inner), .map(_, let inner): addRecords(of: inner)
        case .record(let fields):
            records.insert(type.id)
            for field in fields { addRecords(of: field.type) }
        }
    }

    mutating func null(_ node: Int) { words.append("null") }
    mutating func boolean(_ value: Bool, _ node: Int) { words.append("\(value)") }
    mutating func int(_ value: Int32, _ node: Int) { words.append("\(value)") }
    mutating func long(_ value: Int64, _ node: Int) { words.append("\(value)") }
    mutating func float(_ value: Float, _ node: Int) { words.append("\(value)") }
    mutating func double(_ value: Double, _ node: Int) { words.append("\(value)") }
    mutating func decimal(_ value: Int128, _ node: Int) { words.append("\(value)") }
    mutating func begin(_ node: Int) { words.append(records.contains(node) ? "(" : "[") }
    mutating func item(_ position: Int, _ node: Int) {}
    mutating func end(_ node: Int) { words.append(records.contains(node) ? ")" : "]") }

    mutating func bytes(_ value: UnsafeRawBufferPointer, _ node: Int) {
        words.append("'\(String(decoding: value, as: UTF8.self))'")
    }
}

extension ValueType {
    /// Such as `(a: int, b: [string], c: [string: long])`.
    var text: String {
        switch shape {
        case .leaf(.decimal(let precision, let scale)): "decimal(\(precision),\(scale))"
        case .leaf(let leaf): "\(leaf)"
        case .list(let element): "[\(element.text)]"
        case .map(let key, let value): "[\(key.text): \(value.text)]"
        case .record(let fields):
            "(" + fields.map { "\($0.name): \($0.type.text)" }.joined(separator: ", ") + ")"
        }
    }

    var leaves: Int {
        switch shape {
        case .leaf: 1
        case .list(let element): element.leaves
        case .map(_, let value): 1 + value.leaves
        case .record(let fields): fields.reduce(0) { $0 + $1.type.leaves }
        }
    }
}

extension Schema {
    /// The reader of `payload`, which by default selects Protobuf's first message.
    func reader(
        of payload: [UInt8] = [0],
        _ typeLimits: ValueTypeLimits = ValueTypeLimits(),
        limits: SchemaLimits = .standard
    ) throws -> ValueReader {
        let variant = try payload.withUnsafeBytes { try self.variant(of: $0) }
        return try ValueReader(self, variant: variant, typeLimits: typeLimits, limits: limits)
    }

    /// The events, followed by the reason if they are partial; or the error.
    func values(
        _ payload: [UInt8],
        _ typeLimits: ValueTypeLimits = ValueTypeLimits(),
        limits: SchemaLimits = .standard
    ) -> String {
        do {
            let reader = try reader(of: payload, typeLimits, limits: limits)
            var sink = PrintingSink(reader.type)
            let outcome = try payload.withUnsafeBytes { try reader.read($0, into: &sink) }
            let events = sink.words.joined(separator: " ")
            guard case .partial(let reason) = outcome else { return events }
            return "\(events) partial: \(reason)"
        } catch {
            return "error: \(error)"
        }
    }

    func values(of json: String, _ typeLimits: ValueTypeLimits = ValueTypeLimits()) throws -> String
    {
        values(type == .json ? Array(json.utf8) : try encode(json: Array(json.utf8)), typeLimits)
    }
}
