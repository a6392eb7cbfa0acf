import JSONParsing

enum JSONSchemaDraft: Comparable {
    case draft4, draft6, draft7, draft2019, draft2020

    /// From the value of `$schema`.
    init?(_ uri: String) {
        let known: [String: JSONSchemaDraft] = [
            "draft-04": .draft4, "draft-06": .draft6, "draft-07": .draft7,
            "2019-09": .draft2019, "2020-12": .draft2020,
        ]
        guard let draft = uri.split(separator: "/").compactMap({ known[String($0)] }).first else {
            return nil
        }
        self = draft
    }
}

/// A value in a schema's document, which a `$ref` may point at.
final class SchemaLocation {
    /// The context that a subschema inherits from the enclosing ones.
    struct Scope {
        var draft: JSONSchemaDraft
        var base: String
        /// The index of the nearest document or subschema that has a URI.
        var resource: Int
        /// The URI of `$schema` without a draft, which others take as draft 4.
        var isUnversioned = false
    }

    let json: ExactJSON
    /// Set when the value is compiled as a subschema.
    var compiled: (node: Int, scope: Scope)?

    init(_ json: ExactJSON) { self.json = json }

    private(set) lazy var items = (json.arrayValue ?? []).map(SchemaLocation.init)
    private(set) lazy var members = (json.members ?? []).map {
        (name: $0.name, value: SchemaLocation($0.value))
    }
    private lazy var byName = Dictionary(members.map { (PropertyName($0.name), $0.value) }) {
        first,
        _ in first
    }

    /// Most objects have a few members, for which a search is quicker than a hash.
    subscript(name: String) -> SchemaLocation? {
        let members = members
        guard members.count <= 8, name.utf8.count <= 32 else { return byName[PropertyName(name)] }
        var position = 0
        while position < members.count {
            let (key, value) = members[position]
            if key == name, PropertyName(key) == PropertyName(name) { return value }
            position += 1
        }
        return nil
    }

    /// One step of a JSON pointer (RFC 6901).
    func child(_ token: Substring) -> SchemaLocation? {
        if json.arrayValue != nil {
            return Int(token).flatMap { items.indices.contains($0) ? items[$0] : nil }
        }
        var (rest, name) = (token.unicodeScalars, "")
        while let scalar = rest.popFirst() {
            name.unicodeScalars.append(scalar != "~" ? scalar : rest.popFirst() == "1" ? "/" : "~")
        }
        return self[name]
    }
}

/// A URI reference (RFC 3986).
///
/// It is only ever a name: nothing is fetched.
struct SchemaURI {
    /// Empty for the current document.
    let address: String
    /// Without percent-encoding.
    let fragment: String

    init(_ text: String) {
        let address = text.utf8.prefix { $0 != UInt8(ascii: "#") }
        var (rest, fragment) = (Array(text.utf8.dropFirst(address.count + 1))[...], [UInt8]())
        while let byte = rest.popFirst() {
            let digits = String(decoding: rest.prefix(2), as: UTF8.self)
            let escaped = byte == UInt8(ascii: "%") ? UInt8(digits, radix: 16) : nil
            fragment.append(escaped ?? byte)
            if escaped != nil { rest = rest.dropFirst(2) }
        }
        self.address = String(decoding: address, as: UTF8.self)
        self.fragment = String(decoding: fragment, as: UTF8.self)
    }

    /// What follows the host, if this names a draft's meta-schema or a part of one.
    var metaSchema: String? {
        let parts = address.split(separator: "/")
        guard parts.count >= 3, ["http:", "https:"].contains(parts[0]),
            parts[1] == "json-schema.org"
        else { return nil }
        let path = parts[2...].joined(separator: "/")
        let isKnown = parts.last == "schema" || parts[parts.count - 2] == "meta"
        return isKnown && (path == "schema" || JSONSchemaDraft(path) != nil)
            ? path + "#" + fragment : nil
    }

    func address(relativeTo base: String) -> String {
        guard !address.prefix(while: { $0 != "/" }).contains(":") else { return address }
        var segments = base.split(separator: "/", omittingEmptySubsequences: false)
        // "https://host" has three segments.
        let fixed = segments.count >= 3 && segments[0].hasSuffix(":") && segments[1].isEmpty ? 3 : 0
        if address.hasPrefix("//") { return fixed > 0 ? segments[0] + address : address }
        if address.hasPrefix("/") { return segments.prefix(fixed).joined(separator: "/") + address }
        if segments.count > fixed { segments.removeLast() }
        for segment in address.split(separator: "/", omittingEmptySubsequences: false)
        where segment != "." {
            if segment == "..", segments.count > fixed, segments.last != ".." {
                segments.removeLast()
            } else {
                segments.append(segment)
            }
        }
        return segments.joined(separator: "/")
    }
}
