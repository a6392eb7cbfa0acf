/// Removes samples from Prometheus text by the topic or the group that their labels name.
enum SampleFilter {
    enum Label { case topic, group }

    private typealias Bytes = UnsafeBufferPointer<UInt8>

    /// `isVisible` is called once per run of samples with the same value.
    static func filter(_ text: String, isVisible: (Label, String) -> Bool) -> String {
        var text = text
        return text.withUTF8 { bytes in
            var kept: [UInt8] = []
            kept.reserveCapacity(bytes.count)
            var last: [Label: (value: Bytes, isVisible: Bool)] = [:]
            for slice in bytes.split(separator: UInt8(ascii: "\n")) {
                let line = Bytes(rebasing: slice)
                let isKept = allLabels(in: line) { label, value in
                    if let known = last[label], known.value.elementsEqual(value) {
                        return known.isVisible
                    }
                    let verdict = isVisible(label, unescaped(value))
                    last[label] = (value, verdict)
                    return verdict
                }
                guard isKept else { continue }
                kept += line
                kept.append(UInt8(ascii: "\n"))
            }
            return String(decoding: kept, as: UTF8.self)
        }
    }

    /// Parses the labels in order, since a group's id may itself look like labels.
    private static func allLabels(in line: Bytes, satisfy test: (Label, Bytes) -> Bool) -> Bool {
        guard line.first != UInt8(ascii: "#"), var start = line.firstIndex(of: UInt8(ascii: "{"))
        else { return true }
        while start < line.count, let quote = line[start...].firstIndex(of: UInt8(ascii: "\"")) {
            var end = quote + 1
            while end < line.count, line[end] != UInt8(ascii: "\"") {
                end += line[end] == UInt8(ascii: "\\") ? 2 : 1
            }
            let name = line[start..<quote].dropFirst()
            let value = Bytes(rebasing: line[(quote + 1)..<min(end, line.count)])
            if name.elementsEqual("topic=".utf8), !test(.topic, value) { return false }
            let isGroup =
                name.elementsEqual("consumergroup=".utf8) || name.elementsEqual("group=".utf8)
            if isGroup, !test(.group, value) { return false }
            start = end + 1
        }
        return true
    }

    private static func unescaped(_ value: Bytes) -> String {
        var (bytes, rest) = ([UInt8](), value[...])
        while var byte = rest.popFirst() {
            if byte == UInt8(ascii: "\\"), let next = rest.popFirst() {
                byte = next == UInt8(ascii: "n") ? UInt8(ascii: "\n") : next
            }
            bytes.append(byte)
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
