import Bytes

/// The fields of records, commands and responses.
///
/// Integers are big-endian; a text is a u16 length and UTF-8, with the length 0xffff for none; a
/// list is a u32 count and its elements; a flag is a byte, 0 or 1.
extension ByteWriter {
    /// Writes a text, cut to what its length field can say.
    ///
    /// Only a client's string of over 21,844 bytes, which take up to three each here, is that long.
    /// No name or value may be, so the command that carries it is refused either way.
    package mutating func write(text: String) {
        var text = text
        while text.utf8.count >= Int(UInt16.max) { text.unicodeScalars.removeLast() }
        write(UInt16(text.utf8.count))
        write(utf8: text)
    }

    package mutating func write(optionalText: String?) {
        guard let optionalText else { return write(UInt16.max) }
        write(text: optionalText)
    }

    package mutating func write(flag: Bool) { write(UInt8(flag ? 1 : 0)) }

    package mutating func write(brokers: [Int32]) {
        write(UInt32(brokers.count))
        for broker in brokers { write(broker) }
    }

    package mutating func write<Element>(
        list: [Element],
        _ element: (inout ByteWriter, Element) -> Void
    ) {
        write(UInt32(list.count))
        for item in list { element(&self, item) }
    }
}

extension ByteReader {
    package mutating func readText() throws(MalformedBytes) -> String {
        guard let text = try readOptionalText() else { throw .unexpectedNull(field: "text") }
        return text
    }

    package mutating func readOptionalText() throws(MalformedBytes) -> String? {
        let count: UInt16 = try read()
        return count == UInt16.max ? nil : try readUTF8(Int(count))
    }

    package mutating func readFlag() throws(MalformedBytes) -> Bool {
        switch try read(UInt8.self) {
        case 0: false
        case 1: true
        case let other: throw .invalidLength(Int64(other))
        }
    }

    package mutating func readBrokers() throws(MalformedBytes) -> [Int32] {
        try readList(elementBytes: 4) { (reader) throws(MalformedBytes) in try reader.read() }
    }

    /// Reads a list whose elements take at least so many bytes each: its count cannot lie.
    package mutating func readList<Element>(
        elementBytes: Int,
        _ element: (inout ByteReader) throws(MalformedBytes) -> Element
    ) throws(MalformedBytes) -> [Element] {
        let count: UInt32 = try read()
        guard Int(count) * elementBytes <= remaining else { throw .invalidLength(Int64(count)) }
        var list: [Element] = []
        list.reserveCapacity(Int(count))
        for _ in 0..<count { list.append(try element(&self)) }
        return list
    }

    package mutating func readTexts() throws(MalformedBytes) -> [String] { try Array(from: &self) }

    package mutating func readOptionalNumber() throws(MalformedBytes) -> Int64? {
        try Int64.layout.orMinusOne.read(&self)
    }
}
