/// Finds a text in bytes, in any ASCII case and in linear time (Knuth–Morris–Pratt).
package struct TextFilter: Sendable {
    private let pattern: [UInt8]
    /// The bit that turns a capital into its small letter; 0 if the case counts.
    private let caseBit: UInt8
    /// For each length of a matched prefix, the length of its longest proper suffix that is also a
    /// prefix.
    private var fallback = [0, 0]

    package init(_ text: String) { self.init(Array(text.utf8), ignoresCase: true) }

    init(_ bytes: [UInt8], ignoresCase: Bool) {
        caseBit = ignoresCase ? 0x20 : 0
        pattern = bytes.map { [caseBit] in Self.folded($0, caseBit) }
        var matched = 0
        for byte in pattern.dropFirst() {
            matched = advance(matched, by: byte)
            fallback.append(matched)
        }
    }

    package var isEmpty: Bool { pattern.isEmpty }

    /// False for an empty filter.
    func occurs(in bytes: UnsafeRawBufferPointer) -> Bool {
        guard let first = pattern.first else { return false }
        var matched = 0
        for byte in bytes {
            let byte = Self.folded(byte, caseBit)
            guard matched > 0 || byte == first else { continue }
            matched = advance(matched, by: byte)
            if matched == pattern.count { return true }
        }
        return false
    }

    package func occurs(in text: String?) -> Bool {
        guard var text else { return false }
        return text.withUTF8 { occurs(in: UnsafeRawBufferPointer($0)) }
    }

    private func advance(_ length: Int, by byte: UInt8) -> Int {
        var length = length
        while length > 0, pattern[length] != byte { length = fallback[length] }
        return pattern[length] == byte ? length + 1 : 0
    }

    private static func folded(_ byte: UInt8, _ caseBit: UInt8) -> UInt8 {
        byte &- 65 < 26 ? byte | caseBit : byte
    }
}
