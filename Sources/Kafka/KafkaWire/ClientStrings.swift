/// The bytes of a protocol string, held in a `String` without loss.
///
/// A client's string may be any bytes, and two are equal only if their bytes are. `String` holds
/// valid Unicode only and compares by canonical equivalence. So a byte that is not part of an inert
/// scalar, one that normalization never changes or combines, is held as the private-use scalar
/// U+F700 + byte, and is written as that byte again. The result is always in normal form C: distinct
/// bytes give unequal strings.
extension String {
    private static let escapeBase: UInt32 = 0xf700
    /// The first byte of every escape in UTF-8.
    private static let escapeLeadByte: UInt8 = 0xef

    package init(wireBytes bytes: some Collection<UInt8>) {
        self.init()
        var iterator = bytes.makeIterator()
        var parser = Unicode.UTF8.ForwardParser()
        var rest = bytes[...]
        while true {
            let length: Int
            var inert: Unicode.Scalar?
            switch parser.parseScalar(from: &iterator) {
            case .emptyInput: return
            case .error(let invalid): length = invalid
            case .valid(let encoded):
                length = encoded.count
                let scalar = Unicode.UTF8.decode(encoded)
                if Self.isInert(scalar) { inert = scalar }
            }
            if let inert {
                unicodeScalars.append(inert)
            } else {
                unicodeScalars.append(contentsOf: rest.prefix(length).lazy.compactMap(Self.escape))
            }
            rest = rest.dropFirst(length)
        }
    }

    /// The bytes that the string stands for.
    package var wireBytes: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(utf8.count)
        for scalar in unicodeScalars {
            if let byte = Self.escapedByte(scalar) {
                bytes.append(byte)
            } else {
                bytes.append(contentsOf: scalar.utf8)
            }
        }
        return bytes
    }

    package var wireByteCount: Int { mayHaveEscapes ? wireBytes.count : utf8.count }

    /// The bytes decoded as Kafka does: as UTF-8, with U+FFFD for invalid bytes.
    ///
    /// Use it for display and for values that Kafka computes from characters, but not for
    /// comparing.
    package var wireText: String {
        mayHaveEscapes ? String(decoding: wireBytes, as: UTF8.self) : self
    }

    package var isValidUTF8OnWire: Bool {
        !mayHaveEscapes || String(validating: wireBytes, as: UTF8.self) != nil
    }

    /// The same string with U+FFFD in place of bytes that are not UTF-8.
    package var replacingInvalidUTF8: String {
        isValidUTF8OnWire ? self : String(wireBytes: wireText.utf8)
    }

    var mayHaveEscapes: Bool {
        var text = self
        return text.withUTF8 { $0.contains(Self.escapeLeadByte) }
    }

    private static func escape(_ byte: UInt8) -> Unicode.Scalar? {
        Unicode.Scalar(escapeBase + UInt32(byte))
    }

    /// ASCII is inert, so only the upper half of the bytes has escapes.
    private static func escapedByte(_ scalar: Unicode.Scalar) -> UInt8? {
        (escapeBase + 0x80...escapeBase + 0xff).contains(scalar.value)
            ? UInt8(scalar.value - escapeBase) : nil
    }

    /// Blocks whose scalars all have combining class 0 and `NFC_Quick_Check=Yes`.
    ///
    /// Leaving a block out costs only memory.
    private static func isInert(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        case 0..<0x300: true  // Latin
        case 0x388...0x482: true  // Greek, Cyrillic
        case 0x2010...0x2027: true  // punctuation
        case 0x3041...0x3096, 0x30a0...0x30ff: true  // kana
        case 0x3400...0x9fff: true  // Han
        case 0xac00...0xd7a3: true  // Hangul syllables
        case 0x1f300...0x1faff: true  // emoji
        default: false
        }
    }
}
