/// A value of a YAML document, with its aliases and merge keys resolved.
///
/// A scalar stays text, because only its reader knows whether `no` or `010` is a name.
package struct YAMLNode: Sendable {
    package enum Value: Sendable {
        case null
        /// A plain scalar has neither quotes nor a tag, so YAML may give it a type.
        case scalar(String, isPlain: Bool)
        case sequence([YAMLNode])
        case mapping([Member])
    }

    package struct Member: Sendable {
        package let key: String
        package let line: Int
        package let node: YAMLNode
    }

    package let value: Value
    /// From 1.
    package let line: Int
}

/// Why a text was refused; it never quotes the text, which may hold a password.
package struct YAMLError: Error, Equatable {
    package let line: Int
    package let reason: String
    package let remedy: String
}
