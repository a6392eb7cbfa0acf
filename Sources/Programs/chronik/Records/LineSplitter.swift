import Bytes
import Glibc

/// Cuts a stream into lines, which share the memory of its chunks.
struct LineSplitter {
    /// The maximum size of a batch.
    static let maxLineBytes = 64 << 20

    private enum Ending: UInt8 { case lineFeed = 0x0a, carriageReturn = 0x0d }

    /// `nil` until the first line has ended.
    private var ending: Ending?
    private var unfinished: [UInt8] = []
    private var text: SavedText?

    /// Unless `isRaw`, a byte order mark sets the encoding, and CR LF ends a line as LF does.
    ///
    /// JSON without an LF within ``maxLineBytes`` is split at CR. In other text a CR may be part of
    /// a record, as in HL7.
    init(isRaw: Bool = false, isJSON: Bool = false) {
        text = isRaw ? nil : SavedText()
        ending = isJSON && !isRaw ? nil : .lineFeed
    }

    /// The lines that `chunk` ends, without their endings; an empty chunk ends the stream.
    mutating func lines(in chunk: ByteSlice) throws(CommandError) -> [ByteSlice] {
        var (lines, rest): ([ByteSlice], ByteSlice) = ([], try text?.decode(chunk) ?? chunk)
        if ending == nil, rest.firstIndex(of: [Ending.lineFeed.rawValue]) != nil {
            ending = .lineFeed
        } else if ending == nil, chunk.isEmpty || unfinished.count + rest.count > Self.maxLineBytes
        {
            (ending, rest, unfinished) = (.carriageReturn, ByteSlice(unfinished + rest.array), [])
        }
        while let ending, let end = rest.firstIndex(of: [ending.rawValue]) {
            let line = try finish(rest.prefix(end))
            let hasReturn = text != nil && !line.isEmpty && line[line.count - 1] == 0x0d
            lines.append(hasReturn ? line.prefix(line.count - 1) : line)
            rest = rest.dropFirst(end + 1)
        }
        try keep(rest)
        if chunk.isEmpty, !unfinished.isEmpty { lines.append(try finish(ByteSlice())) }
        return lines
    }

    private mutating func finish(_ end: ByteSlice) throws(CommandError) -> ByteSlice {
        guard !unfinished.isEmpty else { return end }
        try keep(end)
        defer { unfinished = [] }
        return ByteSlice(unfinished)
    }

    private mutating func keep(_ bytes: ByteSlice) throws(CommandError) {
        guard unfinished.count + bytes.count <= Self.maxLineBytes else {
            throw CommandError("a line is longer than \(Self.maxLineBytes >> 20) MiB")
        }
        bytes.withUnsafeBytes { unfinished += $0 }
    }
}

extension ByteSlice {
    /// Where `pattern`, which is not empty, first occurs.
    func firstIndex(of pattern: [UInt8]) -> Int? {
        withUnsafeBytes { bytes in
            var from = 0
            while let base = bytes.baseAddress,
                let found = memchr(base + from, Int32(pattern[0]), bytes.count - from)
            {
                let index = UnsafeRawPointer(found) - base
                if bytes[index...].starts(with: pattern) { return index }
                from = index + 1
            }
            return nil
        }
    }
}
