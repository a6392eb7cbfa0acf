import Bytes

/// Finds a text in each way that the console shows bytes.
struct ShownTextFilter: Sendable {
    private let text: TextFilter
    /// Indented JSON has a space after each name, which the record may lack.
    private let unindented: TextFilter?
    /// Binary data is shown in hexadecimal.
    private let binary: TextFilter?

    init(_ text: String) {
        self.text = TextFilter(text)
        let pieces = text.utf8.split(separator: "\": ".utf8, omittingEmptySubsequences: false)
        let joined = String(decoding: Array(pieces.joined(separator: "\":".utf8)), as: UTF8.self)
        unindented = pieces.count > 1 ? TextFilter(joined) : nil
        binary = Self.hexBytes(of: text).map { TextFilter($0, ignoresCase: false) }
    }

    /// The bytes that a text such as `00 ff` or `00ff` stands for.
    static func hexBytes(of text: String) -> [UInt8]? {
        [UInt8](hexadecimal: text.utf8.filter { $0 != 0x20 }).flatMap { $0.isEmpty ? nil : $0 }
    }

    func occurs(key: ShownPart, value: ShownPart, headers: RecordFilter.Headers) -> Bool {
        var isFound = occurs(in: key, as: .key) || occurs(in: value, as: .value)
        guard !isFound else { return true }
        headers { name, value in
            isFound = isFound || occurs(in: name) || value?.withUnsafeBytes(occurs) == true
        }
        return isFound
    }

    func occurs(in bytes: UnsafeRawBufferPointer) -> Bool {
        if text.isEmpty || JSONEscapes.anySpelling(of: bytes, passes: text.occurs) { return true }
        if let unindented, JSONTokens.mayBegin(bytes) {
            return JSONEscapes.anySpelling(of: bytes, passes: unindented.occurs)
        }
        return binary?.occurs(in: bytes) == true && !bytes.isPrintable
    }

    private func occurs(in shown: ShownPart, as part: FieldFilter.Part) -> Bool {
        guard let bytes = shown.bytes else { return false }
        if shown.display(as: part)?.bytes.withUnsafeBytes(occurs) == true { return true }
        guard let decoded = shown.decoded else { return bytes.withUnsafeBytes(occurs) }
        return decoded.bytes.withUnsafeBytes(occurs) || bytes.withUnsafeBytes(text.occurs)
    }
}
