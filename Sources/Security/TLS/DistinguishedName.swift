import Bytes
import COpenSSL

/// Writes a name in the form of RFC 2253 as Java's `X500Principal` does, since Kafka's ACLs and
/// mapping rules are written for that text.
///
/// Separators within values are escaped, so that no value can pass for further attributes.
enum DistinguishedName {
    /// RFC 2253 names only these; any other attribute is written as its OID and its DER in hex.
    private static let keywords = [
        NID_commonName: "CN", NID_countryName: "C", NID_localityName: "L",
        NID_stateOrProvinceName: "ST", NID_organizationName: "O",
        NID_organizationalUnitName: "OU", NID_streetAddress: "STREET",
        NID_domainComponent: "DC", NID_userId: "UID",
    ]
    private static let textTypes = [
        V_ASN1_PRINTABLESTRING, V_ASN1_UTF8STRING, V_ASN1_IA5STRING, V_ASN1_T61STRING,
        V_ASN1_BMPSTRING,
    ]
    private static let maxOIDBytes = 256

    /// `nil` if a part of the name cannot be read.
    static func text(of name: OpaquePointer?) -> String? {
        defer { ErrorQueue.clear() }
        var components: [[String]] = []
        var lastSet: Int32?
        for index in 0..<X509_NAME_entry_count(name) {
            let entry = X509_NAME_get_entry(name, index)
            guard let attribute = attribute(entry) else { return nil }
            if X509_NAME_ENTRY_set(entry) != lastSet { components.append([]) }
            lastSet = X509_NAME_ENTRY_set(entry)
            components[components.count - 1].append(attribute)
        }
        return components.reversed().map { $0.joined(separator: "+") }.joined(separator: ",")
    }

    private static func attribute(_ entry: OpaquePointer?) -> String? {
        let type = X509_NAME_ENTRY_get_object(entry)
        let keyword = keywords[OBJ_obj2nid(type)]
        guard let value = X509_NAME_ENTRY_get_data(entry), let label = keyword ?? oid(type) else {
            return nil
        }
        if keyword != nil, textTypes.contains(ASN1_STRING_type(value)) {
            return allocated { ASN1_STRING_to_UTF8($0, value) }
                .flatMap { String(validating: escaped($0), as: UTF8.self) }
                .map { "\(label)=\($0)" }
        }
        return allocated { i2d_ASN1_PRINTABLE(value, $0) }.map { der in
            "\(label)=#" + der.hexadecimal
        }
    }

    private static func oid(_ type: OpaquePointer?) -> String? {
        var text = [CChar](repeating: 0, count: maxOIDBytes)
        let count = Int(OBJ_obj2txt(&text, Int32(text.count), type, 1))
        guard (1..<text.count).contains(count) else { return nil }
        return String(decoding: text[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    private static func escaped(_ value: [UInt8]) -> [UInt8] {
        let isBlank = { (byte: UInt8) in byte == UInt8(ascii: " ") || byte == UInt8(ascii: "\r") }
        let first = value.firstIndex { !isBlank($0) } ?? value.count
        let last = value.lastIndex { !isBlank($0) } ?? -1
        var text: [UInt8] = []
        for (index, byte) in value.enumerated() {
            if byte == 0 {
                text += #"\00"#.utf8
                continue
            }
            if index < first || index > last || #",=+<>#;"\"#.utf8.contains(byte) {
                text.append(UInt8(ascii: "\\"))
            }
            text.append(byte)
        }
        return text
    }

    /// The output of a function of OpenSSL that allocates it and returns its length.
    private static func allocated(
        by body: (UnsafeMutablePointer<UnsafeMutablePointer<UInt8>?>) -> Int32
    ) -> [UInt8]? {
        var start: UnsafeMutablePointer<UInt8>?
        let count = Int(body(&start))
        defer { CRYPTO_free(start, nil, 0) }
        return count < 0 ? nil : Array(UnsafeBufferPointer(start: start, count: count))
    }
}
