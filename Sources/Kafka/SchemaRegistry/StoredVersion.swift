import Bytes
import JSONParsing
import Schemas

/// One version of a subject.
struct StoredVersion {
    let subjectVersion: SubjectVersion
    let id: Int32
    let guid: SchemaGUID
    /// The GUID that Confluent's registry computes for a record without one, if it differs from
    /// `guid`.
    private var confluentGUID: SchemaGUID?
    let content: SchemaContent
    var isDeleted = false
    /// The timestamp of the version's record, in milliseconds.
    var timestamp: Int64?
    /// The `seq` of a record that Redpanda wrote.
    var sequence: Int64?
    /// Members of its record that mean nothing here, kept for when it is written again.
    private var others: Members = []
    /// The memory that the version uses, with its entries in the indexes.
    private(set) var byteCount = 0

    private static let memberNames =
        SchemaContent.memberNames + ["subject", "version", "id", "guid", "deleted"]

    init(_ subjectVersion: SubjectVersion, id: Int32, guid: SchemaGUID, _ content: SchemaContent) {
        (self.subjectVersion, self.id, self.guid, self.content) = (
            subjectVersion, id, guid, content
        )
    }

    init?(_ subjectVersion: SubjectVersion, _ json: ExactJSON, recordBytes: Int) {
        guard let id = json["id"]?.int32Value, id >= 0,
            let content = SchemaContent(json, in: subjectVersion.context)
        else {
            return nil
        }
        let md5 = json["md5"]?.stringValue.flatMap { Base64.standard.decode(Array($0.utf8)) }
        let stated =
            json["guid"]?.stringValue.flatMap { SchemaGUID($0) }
            ?? md5.flatMap { SchemaGUID(bytes: $0) }
        // Records may have either GUID in their header, and a node of 0.3.0 knows only its own.
        let former = stated == nil ? content.formerGUID : nil
        self.init(subjectVersion, id: id, guid: stated ?? former ?? content.guid(), content)
        if former != nil { confluentGUID = content.guid() }
        isDeleted = json["deleted"]?.boolValue ?? false
        others = (json.members ?? []).filter { !Self.memberNames.contains($0.name) }
        // Parsed JSON takes many times the space of its text.
        let textBytes = content.text.utf8.count
        byteCount = 1_024 + textBytes + 4 * max(0, recordBytes - textBytes)
    }

    var contextID: ContextID { ContextID(context: subjectVersion.context, id: id) }

    /// All GUIDs that identify the version.
    var guids: [SchemaGUID] { [guid] + (confluentGUID.map { [$0] } ?? []) }

    var members: Members {
        [
            ("subject", .string(subjectVersion.subject)),
            ("version", .integer(subjectVersion.version)),
            ("id", .integer(id)), ("guid", .string(guid.description)),
        ] + content.members
    }

    /// As a read returns them.
    var shownMembers: Members {
        members + (timestamp.map { [("ts", .integer($0))] } ?? [])
            + (isDeleted ? [("deleted", .bool(true))] : [])
    }

    var record: RegistryRecord {
        // Registries from before Protobuf and JSON Schema know no type.
        var written = members.filter { $0.name != "schemaType" || content.type != "AVRO" }
        // Stating one GUID would lose the other.
        if confluentGUID != nil { written.removeAll { $0.name == "guid" } }
        return RegistryRecord(
            .schema(subjectVersion),
            written + others + [("deleted", .bool(isDeleted))]
        )
    }
}
