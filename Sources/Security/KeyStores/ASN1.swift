import Bytes
import Security

/// One value in the basic encoding rules (X.690), which Bouncy Castle uses for PKCS12.
struct ASN1 {
    private static let maxDepth = 32

    private let tag: UInt8
    private let depth: Int
    private let content: ByteSlice
    /// The value's encoding, including its tag and length.
    let encoded: ByteSlice

    /// The value at the start of `bytes`.
    init(_ bytes: ByteSlice, depth: Int = 0) throws(StoreError) {
        guard bytes.count >= 2, depth < Self.maxDepth else { throw .malformed }
        tag = bytes[0]
        self.depth = depth
        guard bytes[1] != 0x80 else {
            // An indefinite length: values follow until two zeros.
            var end = 2
            while end + 2 > bytes.count || bytes[end] != 0 || bytes[end + 1] != 0 {
                end += try ASN1(bytes.dropFirst(end), depth: depth + 1).encoded.count
            }
            content = bytes[2..<end]
            encoded = bytes.prefix(end + 2)
            return
        }
        let start = 2 + max(0, Int(bytes[1]) - 0x80)
        guard start <= min(6, bytes.count) else { throw .malformed }
        let length = Self.number(start == 2 ? bytes[1..<2] : bytes[2..<start])
        guard length <= bytes.count - start else { throw .malformed }
        content = bytes[start..<start + length]
        encoded = bytes.prefix(start + length)
    }

    private static func number(_ bytes: ByteSlice) -> Int {
        bytes.array.reduce(0) { $0 << 8 | Int($1) }
    }

    private var isConstructed: Bool { tag & 0x20 != 0 }

    func children(atLeast count: Int = 0) throws(StoreError) -> [ASN1] {
        guard isConstructed else { throw .malformed }
        var found: [ASN1] = []
        var rest = content
        while !rest.isEmpty {
            guard found.count < KeyStore.maxEntries else { throw .tooManyEntries }
            let child = try ASN1(rest, depth: depth + 1)
            found.append(child)
            rest = rest.dropFirst(child.encoded.count)
        }
        guard found.count >= count else { throw .malformed }
        return found
    }

    /// The descendant at these positions.
    func at(_ path: Int...) throws(StoreError) -> ASN1 {
        var value = self
        for index in path { value = try value.children(atLeast: index + 1)[index] }
        return value
    }

    /// Returns the bytes of an octet string, which may be split into pieces.
    func octets() throws(StoreError) -> [UInt8] {
        guard isConstructed else { return content.array }
        var bytes: [UInt8] = []
        for piece in try children() { bytes += try piece.octets() }
        return bytes
    }

    func positiveInteger() throws(StoreError) -> Int {
        guard tag == 2, (1...4).contains(content.count), content[0] < 0x80, Self.number(content) > 0
        else { throw .malformed }
        return Self.number(content)
    }

    /// The object identifier with which this sequence begins, in dotted form.
    func identifier() throws(StoreError) -> String {
        let first = try at(0)
        guard first.tag == 6, (1...64).contains(first.content.count) else { throw .malformed }
        var arcs: [UInt64] = []
        var arc: UInt64 = 0
        for byte in first.content.array {
            arc = arc << 7 | UInt64(byte & 0x7f)
            guard byte < 0x80 else { continue }
            arcs += arcs.isEmpty ? [arc / 40, arc % 40] : [arc]
            arc = 0
        }
        return arcs.map { "\($0)" }.joined(separator: ".")
    }
}
