import Bytes

/// Joins the lines of indented JSON into documents, by their brackets alone.
///
/// Whatever else is wrong with a document is left to its parser.
package struct JSONLineBuffer {
    private let maxBytes: Int
    private var unfinished: [UInt8] = []
    private var depth = 0

    /// A document that grows beyond `maxBytes` is given out unfinished.
    package init(maxBytes: Int) { self.maxBytes = maxBytes }

    package var isBetweenDocuments: Bool { unfinished.isEmpty }

    /// The document that ends with this line, if one does.
    package mutating func add(_ line: ByteSlice) -> ByteSlice? {
        var (at, isInString) = (0, false)
        while at < line.count {
            switch Unicode.Scalar(line[at]) {
            case "\"": isInString.toggle()
            case "\\": at += 1
            case "{", "[": depth += isInString ? 0 : 1
            case "}", "]": depth -= isInString ? 0 : 1
            default: break
            }
            at += 1
        }
        // A string cannot span lines, so a line that was cut within one takes no others with it.
        let goesOn = depth > 0 && !isInString
        guard goesOn || !unfinished.isEmpty else {
            depth = 0
            return line
        }
        line.withUnsafeBytes { unfinished += $0 }
        guard goesOn, unfinished.count <= maxBytes else { return finish() }
        unfinished.append(10)
        return nil
    }

    /// What is left at the end of the input.
    package mutating func finish() -> ByteSlice? {
        defer { (unfinished, depth) = ([], 0) }
        return unfinished.isEmpty ? nil : ByteSlice(unfinished)
    }
}
