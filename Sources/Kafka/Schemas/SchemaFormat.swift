/// The operations that each schema format implements.
///
/// `Schema` documents the members, and checks the sizes of input and output.
protocol SchemaFormat: Sendable {
    /// `references` are the direct and indirect ones, of this format, each after those that it uses.
    init(text: String, references: [SchemaReference], limits: SchemaLimits) throws(SchemaError)

    var text: String { get }
    var normalizedText: String { get }
    var canonicalForm: String { get }
    var recordName: String? { get }
    var needsLevel4: Bool { get }

    func text(as format: TextFormat, limits: SchemaLimits) throws(SchemaError) -> String
    func validate(limits: SchemaLimits) throws(SchemaError)
    func hasTopLevelField(_ name: String) -> Bool
    func taggedEntities(limits: SchemaLimits) throws(SchemaError) -> [TaggedEntity]
    func text(after changes: [TagChange], limits: SchemaLimits) throws(SchemaError) -> String

    func incompatibilities(
        reading writer: Self,
        policy: CompatibilityPolicy,
        limits: SchemaLimits
    ) throws(SchemaError) -> [Incompatibility]

    func risks(reading writer: Self, limits: SchemaLimits) throws(SchemaError) -> [Incompatibility]

    func decode(
        _ payload: ArraySlice<UInt8>,
        limits: SchemaLimits
    ) throws(SchemaError) -> DecodedPayload

    func encode(
        json: [UInt8],
        messageName: String?,
        limits: SchemaLimits
    ) throws(SchemaError) -> [UInt8]
}

extension SchemaFormat {
    var canonicalForm: String { normalizedText }
}
