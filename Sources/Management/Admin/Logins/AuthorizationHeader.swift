/// The value of an Authorization header, in its two parts.
struct AuthorizationHeader {
    /// In lower case.
    let scheme: String
    /// The bytes that follow the scheme and one space.
    let rest: [UInt8]

    var credentials: [UInt8] { Array(rest.drop { $0 == UInt8(ascii: " ") }) }

    init(_ value: String?) {
        let space = UInt8(ascii: " ")
        let bytes = (value ?? "").utf8.drop { $0 == space }
        let name = bytes.prefix { $0 != space }
        scheme = String(decoding: name, as: UTF8.self).lowercased()
        rest = Array(bytes[name.endIndex...].dropFirst())
    }
}
