import JSONParsing

/// A version's metadata or rule set, which clients apply in addition to its text.
///
/// It is stored as JSON, which may have any shape in an adopted log, an import or a record of
/// 0.3.0.
protocol SchemaAnnotation {
    static var errorKind: RegistryError.Kind { get }

    init(_ json: ExactJSON, at path: String) throws(ShapeError)

    /// One spelling for equal values, which is Confluent's.
    var json: ExactJSON { get }
    /// The bytes that the annotation adds to the input of a GUID.
    var hashed: [UInt8] { get }

    /// Merges in `other`, which wins where both have the same key or the same rule.
    func merging(_ other: Self) -> Self
    /// Runs the checks that a new annotation must pass, beyond its shape.
    func validate() throws(ShapeError)
}

extension SchemaAnnotation {
    static var maxBytes: Int { 128 << 10 }

    static func hashed(_ json: ExactJSON) -> [UInt8] {
        (try? Self(json, at: ""))?.hashed ?? Array(json.sorted.text.utf8)
    }

    static func validationError(of json: ExactJSON?, at path: String) -> String? {
        guard let json else { return nil }
        do {
            _ = try checked(json, at: path)
            return nil
        } catch {
            return error.message
        }
    }

    /// `origin` says where it comes from and how to correct it, unless it is in the request.
    static func checked(
        _ json: ExactJSON,
        at path: String,
        origin: String = ""
    ) throws(RegistryError) -> Self {
        do throws(ShapeError) {
            let value = try Self(json, at: path)
            try value.validate()
            guard value.json.text.utf8.count <= maxBytes else {
                throw ShapeError("it has more than \(maxBytes) bytes")
            }
            return value
        } catch {
            throw RegistryError(errorKind, "Invalid \(path): \(error).\(origin)")
        }
    }
}

/// Tags by path, and properties.
struct SchemaMetadata: SchemaAnnotation {
    static let errorKind = RegistryError.Kind.invalidSchema
    /// The property that holds the version's number, so that each such version has its own id.
    static let versionKey = "confluent:version"

    private var tags: [OrderedText: Set<OrderedText>] = [:]
    private var properties: [OrderedText: String] = [:]
    private var sensitive: Set<OrderedText> = []

    init() {}

    init(_ json: ExactJSON, at path: String) throws(ShapeError) {
        let shape = try JSONShape(json, at: path, names: ["tags", "properties", "sensitive"])
        tags = try shape.map("tags", of: JSONShape.set)
        properties = try shape.map("properties", of: JSONShape.text)
        sensitive = try shape.set("sensitive")
    }

    subscript(property: String) -> String? {
        get { properties[OrderedText(property)] }
        set { properties[OrderedText(property)] = newValue }
    }

    var json: ExactJSON {
        ExactJSON(omittingEmpty: [
            "tags": ExactJSON(tags.mapValues { ExactJSON($0) }),
            "properties": ExactJSON(properties.mapValues(ExactJSON.string)),
            "sensitive": ExactJSON(sensitive),
        ])
    }

    var hashed: [UInt8] {
        var texts = tags.sorted { $0.key < $1.key }.flatMap { [$0.key] + $0.value.sorted() }
            .map(\.string)
        texts += properties.sorted { $0.key < $1.key }.flatMap { [$0.key.string, $0.value] }
        texts += sensitive.sorted().map(\.string)
        return texts.flatMap(\.utf8)
    }

    func merging(_ other: Self) -> Self {
        var merged = self
        merged.tags.merge(other.tags) { $1 }
        merged.properties.merge(other.properties) { $1 }
        merged.sensitive.formUnion(other.sensitive)
        return merged
    }

    func validate() throws(ShapeError) {
        guard self["__enc__"] == nil else {
            throw ShapeError("another registry has encrypted its sensitive properties")
        }
    }
}

extension SchemaContent {
    /// Why no new version can inherit the metadata or the rules.
    var annotationError: String? {
        SchemaMetadata.validationError(of: metadata, at: "metadata")
            ?? RuleSet.validationError(of: ruleSet, at: "ruleSet")
    }

    /// A property of the metadata, even if that is malformed elsewhere.
    func property(_ name: String) -> String? {
        metadata?["properties"]?.given(name).flatMap { try? JSONShape.text($0, at: name) }
    }

    /// The names that no top-level field may have where `validateFields` is set.
    var reservedFields: Set<OrderedText> {
        let names = (property("confluent:reserved") ?? "").utf8.split(separator: UInt8(ascii: ","))
        return Set(
            names.map { $0.drop { $0 <= 0x20 }.reversed().drop { $0 <= 0x20 }.reversed() }
                .filter { !$0.isEmpty }.map { OrderedText(String(decoding: $0, as: UTF8.self)) }
        )
    }
}
