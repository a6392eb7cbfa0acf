/// Finds a text in bytes, in any ASCII case and in linear time (Knuth–Morris–Pratt).
struct TextFilter: Sendable {
    private let pattern: [UInt8]
    /// For each length of a matched prefix, the length of its longest proper suffix that is also a
    /// prefix.
    private var fallback = [0, 0]

    init(_ text: String) {
        pattern = text.utf8.map(Self.lowercased)
        var matched = 0
        for byte in pattern.dropFirst() {
            matched = advance(matched, by: byte)
            fallback.append(matched)
        }
    }

    var isEmpty: Bool { pattern.isEmpty }

    /// False for a `range` of `nil`, and for an empty filter.
    func occurs(in bytes: UnsafeRawBufferPointer, _ range: Range<Int>?) -> Bool {
        guard let range, !isEmpty else { return false }
        var (position, matched) = (range.lowerBound, 0)
        while position < range.upperBound, matched < pattern.count {
            matched = advance(matched, by: Self.lowercased(bytes[position]))
            position += 1
        }
        return matched == pattern.count
    }

    func occurs(in text: String?) -> Bool {
        guard var text else { return false }
        return text.withUTF8 { occurs(in: UnsafeRawBufferPointer($0), 0..<$0.count) }
    }

    private func advance(_ length: Int, by byte: UInt8) -> Int {
        var length = length
        while length > 0, pattern[length] != byte { length = fallback[length] }
        return pattern[length] == byte ? length + 1 : 0
    }

    private static func lowercased(_ byte: UInt8) -> UInt8 { byte &- 65 < 26 ? byte | 0x20 : byte }
}
