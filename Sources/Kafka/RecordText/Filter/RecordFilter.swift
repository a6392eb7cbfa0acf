import Bytes

/// The filter of the console and of `chronik consume`: a text, and conditions on fields.
///
/// It sees a record as it is shown. Testing mutates only memory that the next record reuses.
package struct RecordFilter: Sendable {
    package struct Invalid: Error {
        package let message: String
    }

    package enum Verdict: Equatable {
        case matches, differs
        /// It is left out, although it might match.
        case unknown(Doubt)
    }

    /// The raw value follows "offset 7".
    package enum Doubt: String, Sendable {
        case notDecoded = "is not decoded, so only its bytes are searched"
        case tooLarge = "has JSON that is too deep or too large to search by field"
        case tooLong = "is too long for the pattern; simplify it, or name a shorter field"
    }

    /// Calls its argument with each header's name and value; there may be millions.
    package typealias Headers = ((UnsafeRawBufferPointer, ByteSlice?) -> Void) -> Void

    package static let maxTextBytes = 256
    package static let maxConditionBytes = 1_024
    /// The limit per record on the bytes that patterns search, times the patterns' instructions.
    static let maxPatternSteps = 64 << 20

    private let text: ShownTextFilter?
    private let fields: FieldFilter.Expression?
    private var tokens = JSONTokens()
    /// The text of the current record that `tokens` describes.
    private var parsed: ShownPart.Text?
    private var budget = 0
    private var doubt: Doubt?

    /// Fails if there is nothing to filter by.
    ///
    /// It compiles patterns, so a node runs it on a worker.
    package init?(text: String, conditions: String) throws(Invalid) {
        guard text.utf8.count <= Self.maxTextBytes, conditions.utf8.count <= Self.maxConditionBytes
        else {
            throw Invalid(
                message: "a filter's text may have \(Self.maxTextBytes) bytes, and its conditions "
                    + "\(Self.maxConditionBytes); shorten it"
            )
        }
        self.text = text.isEmpty ? nil : ShownTextFilter(text)
        fields = try FieldFilter.parse(conditions)
        if self.text == nil, fields == nil { return nil }
    }

    package mutating func test(key: ShownPart, value: ShownPart, headers: Headers) -> Verdict {
        let hasText = text?.occurs(key: key, value: value, headers: headers) ?? true
        guard hasText || key.hasFailed || value.hasFailed else { return .differs }
        (budget, doubt) = (Self.maxPatternSteps, nil)
        defer { parsed = nil }
        if let fields {
            let isMet = holds(fields, key, value, headers)
            guard budget >= 0 else { return .unknown(.tooLong) }
            guard isMet else { return doubt.map { .unknown($0) } ?? .differs }
        }
        return hasText ? .matches : .unknown(.notDecoded)
    }

    private mutating func holds(
        _ expression: FieldFilter.Expression,
        _ key: ShownPart,
        _ value: ShownPart,
        _ headers: Headers
    ) -> Bool {
        switch expression {
        case .all(let operands): return operands.allSatisfy { holds($0, key, value, headers) }
        case .any(let operands): return operands.contains { holds($0, key, value, headers) }
        case .not(let operand): return !holds(operand, key, value, headers)
        case .condition(let condition):
            guard case .header(let name) = condition.part else {
                return holds(condition, in: condition.part == .key ? key : value)
            }
            var last: ShownPart?
            headers { if $0.elementsEqual(name.utf8) { last = ShownPart($1) } }
            return last.map { holds(condition, in: $0) } ?? false
        }
    }

    private mutating func holds(_ condition: FieldCondition, in part: ShownPart) -> Bool {
        if part.hasFailed { doubt = .notDecoded }
        let text = part.text(as: condition.part)
        guard let display = part.display(as: condition.part) else {
            return holds(condition, in: text)
        }
        guard case .compare(_, let operand) = condition.test else {
            return holds(condition, in: text) || holds(condition, in: display)
        }
        // `!=` must see only one of the two texts: the one that is written like its operand.
        let isNumber = operand.real != nil
        let isStored =
            text.syntax == .avro ? isNumber : !isNumber || operand.hexBytes == text.bytes.array
        return holds(condition, in: isStored ? text : display)
    }

    private mutating func holds(_ condition: FieldCondition, in text: ShownPart.Text) -> Bool {
        text.bytes.withUnsafeBytes { bytes in
            if parsed?.bytes != text.bytes || parsed?.syntax != text.syntax {
                parsed = text
                do throws(JSONTokens.Failure) {
                    if text.syntax == .plain { tokens.clear() } else { try tokens.read(bytes) }
                } catch {
                    if error == .beyondLimits { doubt = .tooLarge }
                }
            }
            // Such bytes may well have the field, in a format that nobody has named.
            if tokens.all.isEmpty, !condition.path.isEmpty, !bytes.isPrintable {
                doubt = .notDecoded
            }
            let document = FieldCondition.Document(
                bytes: bytes,
                tokens: tokens.all,
                syntax: text.syntax
            )
            return condition.holds(in: document, budget: &budget)
        }
    }
}
