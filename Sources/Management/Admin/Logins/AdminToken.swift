/// The secret that admin requests must carry.
package struct AdminToken: Sendable {
    private let bytes: [UInt8]

    /// `nil` if the text cannot be carried in a header, or is short enough to guess.
    package init?(_ text: String) {
        guard text.utf8.count >= 16, text.utf8.count <= 1024,
            text.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f })
        else { return nil }
        bytes = Array(text.utf8)
    }

    /// Whether the value of an Authorization header is `Bearer` and this token.
    ///
    /// The comparison takes the same time however much of the token is right.
    package func admits(_ authorization: String?) -> Bool {
        let header = AuthorizationHeader(authorization)
        guard header.scheme == "bearer" else { return false }
        let given = header.rest
        var difference = given.count ^ bytes.count
        for index in bytes.indices {
            let other = given.isEmpty ? 0 : given[index % given.count]
            difference |= Int(bytes[index] ^ other)
        }
        return difference == 0
    }
}
