import Platform

/// The record type whose fields are matched with columns.
struct RecordSource {
    /// A hash of the format and the type's name.
    let type: UInt32
    /// The schema's id in the registry, where ids ascend; `nil` if it is unknown.
    let schemaID: Int32?

    init(typeName: String, schemaID: Int32?) {
        type = UInt32(truncatingIfNeeded: FieldOrigin.hash(typeName) >> 32)
        self.schemaID = schemaID
    }
}

/// Which field of which record type a column holds.
///
/// Record types share a column if they agree on its name and type. Numbers and former names mean
/// something only within the type that added the column, and a shared column is never renamed.
struct FieldOrigin: Sendable, Equatable {
    static let maxOtherNames = 8

    /// The ``key(_:)`` of the field's name.
    var name: String
    /// The keys of former names and aliases.
    var otherNames: [String] = []
    /// The record type that added the column.
    var owner: UInt32
    var isShared = false
    /// The Protobuf number, or 0.
    var number: UInt32
    /// The highest id of the owner's schemas that used `name`, or 0; older ones do not rename.
    var namedBy: Int32 = 0

    var formerNameBytes: Int { otherNames.reduce(0) { $0 + $1.utf8.count + 8 } }

    /// Short ASCII text that stands for a name, which may be long or compare equal to another.
    static func key(_ name: String) -> String {
        let isPlain = name.utf8.count <= 32 && name.utf8.allSatisfy { (0x24..<0x7f).contains($0) }
        return isPlain ? name : "#" + String(hash(name), radix: 36)
    }

    /// FNV-1a, because the result is stored.
    static func hash(_ text: String) -> UInt64 {
        text.utf8.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
    }

    /// The stored form: id, owner, 1 if shared, number, named by, name, and the other names.
    func json(id: Int) -> JSONValue {
        let numbers = [id, Int(owner), isShared ? 1 : 0, Int(number), Int(namedBy)]
        return .array(numbers.map { .integer($0) } + ([name] + otherNames).map(JSONValue.string))
    }

    static func read(_ json: JSONValue) throws(MalformedColumns) -> (id: Int, FieldOrigin) {
        let items = json.arrayValue ?? []
        let numbers = items.prefix(5).compactMap(\.integerValue)
        let names = items.dropFirst(5).compactMap(\.stringValue)
        guard numbers.count == 5, let name = names.first, let owner = UInt32(exactly: numbers[1]),
            let number = UInt32(exactly: numbers[3]), let namedBy = Int32(exactly: numbers[4])
        else { throw MalformedColumns("the origin of a column is malformed") }
        let origin = FieldOrigin(
            name: name,
            otherNames: Array(names.dropFirst()),
            owner: owner,
            isShared: numbers[2] != 0,
            number: number,
            namedBy: namedBy
        )
        return (Int(numbers[0]), origin)
    }
}
