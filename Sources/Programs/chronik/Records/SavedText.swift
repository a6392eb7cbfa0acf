import Bytes

/// Turns a stream as an editor saved it into UTF-8 without a byte order mark.
///
/// Only a mark makes it UTF-16. A stream without one passes unchanged, whatever its bytes.
struct SavedText {
    private enum Encoding { case unknown, unchanged, utf16(isLittleEndian: Bool) }

    private static let marks: [(bytes: [UInt8], encoding: Encoding)] = [
        ([0xef, 0xbb, 0xbf], .unchanged), ([0xff, 0xfe], .utf16(isLittleEndian: true)),
        ([0xfe, 0xff], .utf16(isLittleEndian: false)),
    ]

    private var encoding = Encoding.unknown
    /// The beginning of a mark or of a character.
    private var pending: [UInt8] = []

    /// The text that `chunk` completes, which may be empty; an empty chunk ends the stream.
    mutating func decode(_ chunk: ByteSlice) throws(CommandError) -> ByteSlice {
        if case .unchanged = encoding { return chunk }
        pending += chunk.array
        if case .unknown = encoding {
            let mark = Self.marks.first { pending.starts(with: $0.bytes) }
            let mayBecomeMark = Self.marks.contains { $0.bytes.starts(with: pending) }
            if mark == nil, mayBecomeMark, !chunk.isEmpty { return ByteSlice() }
            encoding = mark?.encoding ?? .unchanged
            pending.removeFirst(mark?.bytes.count ?? 0)
        }
        guard case .utf16(let isLittleEndian) = encoding else {
            defer { pending = [] }
            return ByteSlice(pending)
        }
        var units = stride(from: 0, to: pending.count - 1, by: 2).map {
            let unit = UInt16(pending[$0]) << 8 | UInt16(pending[$0 + 1])
            return isLittleEndian ? unit.byteSwapped : unit
        }
        if units.last.map(UTF16.isLeadSurrogate) == true { units.removeLast() }
        pending.removeFirst(2 * units.count)
        // UTF-32 begins like UTF-16, and would be read with a NUL after each character.
        guard let text = String(validating: units, as: UTF16.self), !units.contains(0),
            pending.isEmpty || !chunk.isEmpty
        else {
            throw CommandError(
                "the input begins with the byte order mark of UTF-16, but is not text in it",
                remedy: "save it as UTF-8, or add --raw to send its bytes"
            )
        }
        return ByteSlice(text)
    }
}
