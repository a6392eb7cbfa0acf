import Admin
import JSONParsing

/// Conditions on a record's fields, as in `value.total >= 100 and (key = a or key matches ^b)`.
struct FieldFilter: Sendable {
    /// The part of a record that a condition tests.
    enum Part: Equatable, Sendable {
        case key, value
        case header(String)
    }

    /// A part of a record as JSON; text that is not JSON is a string.
    struct Document {
        static let maxDepth = 200
        static let maxValues = 200_000

        let json: ExactJSON
        /// Avro's JSON wraps the value of a union in an object that names its type.
        let wrapsUnions: Bool

        init?(_ bytes: [UInt8], wrapsUnions: Bool = false) {
            let parsed = try? ExactJSON(
                parsing: bytes,
                maxDepth: Self.maxDepth,
                maxValues: Self.maxValues
            )
            guard let json = parsed ?? String(validating: bytes, as: UTF8.self).map({ .string($0) })
            else { return nil }
            (self.json, self.wrapsUnions) = (json, wrapsUnions)
        }

        init(_ json: ExactJSON) { (self.json, wrapsUnions) = (json, false) }
    }

    indirect enum Expression: Sendable {
        case condition(FieldCondition)
        case all([Expression])
        case any([Expression])
        case not(Expression)
    }

    static let maxBytes = 1_024
    /// The limit per record on the bytes that patterns search, times the patterns' instructions.
    static let maxPatternSteps = 64 << 20

    private var root: Expression?

    var isEmpty: Bool { root == nil }

    init() {}

    /// Compiles patterns, so it runs on a worker.
    init(_ text: String) throws(ConsoleError) {
        guard !text.allSatisfy(\.isWhitespace) else { return }
        // In release 0.3.0 a quote was part of a name. Filters in that syntax still match the same
        // records.
        var earlier = FieldFilterParser(text, syntax: .conjunction)
        var parser = FieldFilterParser(text, syntax: .full)
        let literal = try? earlier.parse()
        do {
            let parsed = try parser.parse()
            root = if let literal, parser.hasQuotedName { .any([parsed, literal]) } else { parsed }
        } catch {
            guard let literal else { throw error }
            root = literal
        }
    }

    /// Whether the record matches; `nil` if deciding would take more than ``maxPatternSteps``.
    func matches(_ read: (Part) -> Document?) -> Bool? {
        guard let root else { return true }
        var documents: [(part: Part, document: Document?)] = []
        var budget = Self.maxPatternSteps
        func holds(_ expression: Expression) -> Bool {
            switch expression {
            case .all(let operands): return operands.allSatisfy(holds)
            case .any(let operands): return operands.contains(where: holds)
            case .not(let operand): return !holds(operand)
            case .condition(let condition):
                if !documents.contains(where: { $0.part == condition.part }) {
                    documents.append((condition.part, read(condition.part)))
                }
                guard let document = documents.first(where: { $0.part == condition.part })?.document
                else { return false }
                return condition.holds(in: document, budget: &budget)
            }
        }
        let result = holds(root)
        return budget < 0 ? nil : result
    }
}
