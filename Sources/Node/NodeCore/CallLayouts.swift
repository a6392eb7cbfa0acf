import Bytes
import KafkaProtocol

// The layouts that the messages between nodes share.

extension Layout<Void> {
    /// An empty message; the decoder ignores its bytes.
    package static let nothing = constant(()).ignoringTrailingBytes
}

extension Layout<ErrorCode> {
    /// The decoder takes a code that it does not know for `unknownServerError`.
    package static let anyErrorCode = Int16.layout.map(
        { ErrorCode(rawValue: $0) ?? .unknownServerError },
        encoding: \.rawValue
    )
}

extension Layout<String> {
    /// UTF-8 up to the end of the message; the decoder replaces invalid bytes.
    package static let lossyText = Layout<ByteSlice>.rest.map(
        { String(decoding: $0.array, as: UTF8.self) },
        encoding: { ByteSlice($0) }
    )
}

extension Layout<Int> {
    /// A count that the decoder refuses above `limit`.
    package func atMost(_ limit: Int) -> Layout {
        require({ $0 <= limit }, else: { .invalidLength(Int64($0)) })
    }
}

extension Layout<Int64> {
    /// A number that the decoder refuses outside `bounds`.
    package func within(_ bounds: some RangeExpression<Int64> & Sendable) -> Layout {
        require({ bounds.contains($0) }, else: { .invalidLength($0) })
    }
}

extension Layout<Offset> {
    /// The lower and the upper bound of a range, each in this layout.
    package var range: Layout<Range<Offset>> {
        Layout<(Offset, Offset)>.pair(self, self).map { first, end in
            first <= end ? first..<end : nil
        } encoding: {
            ($0.lowerBound, $0.upperBound)
        } else: {
            .invalidLength($0.1.rawValue)
        }
    }
}

extension Layout where Value: Sendable {
    /// A last field that older releases do not write; the decoder then returns `value`.
    package func ifMissing(_ value: Value) -> Layout {
        Layout<Value?>.trailing(self).map({ $0 ?? value }, encoding: { .some($0) })
    }
}

extension Layout {
    /// One result per item of the request, without a count.
    ///
    /// The decoder keeps the results before the first malformed one, so callers check the count.
    package static func results<Element>(_ element: Layout<Element>, limit: Int = .max) -> Layout
    where Value == [Element] {
        Layout(minimumSize: 0, write: repeated(element).write) { reader in
            var results: [Element] = []
            while results.count < limit, let result = try? element.read(&reader) {
                results.append(result)
            }
            return results
        }.ignoringTrailingBytes
    }
}
