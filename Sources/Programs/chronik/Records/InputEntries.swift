import Bytes
import RecordText

/// Numbers the lines of `produce`, leaves out blank ones, and joins those of indented JSON.
struct InputEntries {
    /// A line or a JSON document, and how many lines come before it.
    typealias Entry = (text: ByteSlice, linesBefore: Int)

    private let input: RecordInput
    private var buffer = JSONLineBuffer(maxBytes: LineSplitter.maxLineBytes)
    private var linesRead = 0
    /// The first lines, each of which is in an entry or skipped.
    private(set) var linesTaken = 0

    init(_ input: RecordInput) { self.input = input }

    mutating func entries(in lines: [ByteSlice], isLast: Bool) -> [Entry] {
        var entries: [Entry] = []
        for line in lines {
            linesRead += 1
            if !buffer.isBetweenDocuments || !input.skips(line) {
                guard let text = input.form == .json ? buffer.add(line) : line else { continue }
                entries.append((text, linesTaken))
            }
            linesTaken = linesRead
        }
        if isLast, let rest = buffer.finish() { entries.append((rest, linesTaken)) }
        return entries
    }
}
