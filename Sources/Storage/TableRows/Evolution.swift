import Parquet
import Schemas

/// Finds a column for each field of a record type, and adds, widens or renames columns as needed.
///
/// Every change goes one way: a column is added, a type is widened, or a name is adopted that the
/// column never had. So schemas that take turns cannot change the table back and forth.
struct Evolution {
    /// Reserved in each path below a column that is renamed, until its name and suffix are known.
    private static let renameBytes = ColumnNames.maxBytes + 8

    private(set) var columns: TableColumns
    /// The field id for each node of the value's type; nodes beyond the table's limits have none.
    private(set) var fieldIDs: [Int: Int] = [:]

    private let source: RecordSource
    private var lastID: Int
    private var size: ColumnsSize

    init(of columns: TableColumns, for type: ValueType, from source: RecordSource) {
        self.columns = columns
        self.source = source
        lastID = columns.lastColumnID
        size = columns.size
        guard case .record(let fields) = type.shape else { return }
        let evolved = evolve(columns.fields, for: fields, pathBytes: 0, mayRename: true)
        self.columns.fields = evolved
        if evolved != columns.fields { self.columns.schemaID += 1 }
    }

    private mutating func evolve(
        _ existing: [ParquetField],
        for fields: [ValueField],
        pathBytes: Int,
        mayRename: Bool
    ) -> [ParquetField] {
        var result = existing
        let matches = FieldMatching(fields, existing, in: columns, from: source).columnIndexes
        var renamed: [(index: Int, name: String)] = []
        var added: [ValueField] = []
        for (field, match) in zip(fields, matches) {
            guard let index = match else {
                added.append(field)
                continue
            }
            if noteUse(of: existing[index], by: field, mayRename: mayRename) {
                renamed.append((index, field.name))
            }
        }
        // Former names are free at once, so that two fields can swap theirs.
        let kept = existing.indices.filter { index in !renamed.contains { $0.index == index } }
        var names = ColumnNames(taken: kept.map { existing[$0].name }, isRow: pathBytes == 0)
        let assigned = names.assign(renamed.map(\.name) + added.map(\.name))
        for (rename, name) in zip(renamed, assigned) {
            let growth = name.utf8.count - result[rename.index].name.utf8.count
            let fields = result[rename.index].fieldCount
            size.textBytes += (growth - Self.renameBytes) * fields
            result[rename.index].name = name
        }
        for case (let field, let index?) in zip(fields, matches) {
            evolve(&result[index], for: field.type, pathBytes: pathBytes, mayRename: mayRename)
        }
        for (field, name) in zip(added, assigned.dropFirst(renamed.count)) {
            if let column = add(field, named: name, pathBytes: pathBytes) { result.append(column) }
        }
        return result
    }

    private mutating func evolve(
        _ column: inout ParquetField,
        for type: ValueType,
        pathBytes: Int,
        mayRename: Bool
    ) {
        fieldIDs[type.id] = column.id
        let pathBytes = pathBytes + column.nameBytes
        // Within a list or map of lists or maps, pyiceberg 0.12 finds fields by name and not by id.
        // It would read a renamed field as null in all earlier rows.
        let mayRename =
            mayRename && !(column.isCollection && column.children.contains(where: \.isCollection))
        switch (column.content, type.shape) {
        case (.primitive(let current), .leaf(let leaf)):
            column.content = .primitive(current.widened(for: leaf) ?? current)
        case (.structure(let existing), .record(let fields)):
            column.content = .structure(
                evolve(existing, for: fields, pathBytes: pathBytes, mayRename: mayRename)
            )
        case (.list(var element), .list(let item)):
            evolve(&element, for: item, pathBytes: pathBytes, mayRename: mayRename)
            column.content = .list(element: element)
        case (.map(let key, var value), .map(let keyType, let valueType)):
            fieldIDs[keyType.id] = key.id
            evolve(&value, for: valueType, pathBytes: pathBytes, mayRename: mayRename)
            column.content = .map(key: key, value: value)
        default: preconditionFailure("field \(column.id) was matched with another kind of type")
        }
    }

    /// Updates the column's origin, and returns whether the column takes the field's name.
    private mutating func noteUse(
        of column: ParquetField,
        by field: ValueField,
        mayRename: Bool
    ) -> Bool {
        guard var origin = columns.fieldOrigins[column.id] else { return false }
        defer { columns.fieldOrigins[column.id] = origin }
        guard origin.owner == source.type else {
            origin.isShared = true
            return false
        }
        let (name, former) = (FieldOrigin.key(field.name), origin.name)
        let isNew = name != former && !origin.otherNames.contains(name)
        let growth = isNew ? Self.renameBytes * column.fieldCount : 0
        let isRenamed =
            mayRename && isNew && source.schemaID ?? .max >= origin.namedBy
            && remember(former, in: &origin, reserving: growth)
        if isRenamed {
            origin.name = name
            size.textBytes += growth
        }
        if origin.name == name { origin.namedBy = max(origin.namedBy, source.schemaID ?? 0) }
        for key in [name] + field.aliasKeys where key != origin.name { remember(key, in: &origin) }
        return isRenamed
    }

    /// Adds to the origin's other names, and returns `false` if a limit prevents it.
    @discardableResult
    private mutating func remember(
        _ key: String,
        in origin: inout FieldOrigin,
        reserving extra: Int = 0
    ) -> Bool {
        var grown = origin
        if !grown.otherNames.contains(key) { grown.otherNames.append(key) }
        let textBytes = size.textBytes + grown.formerNameBytes - origin.formerNameBytes
        guard grown.otherNames.count <= FieldOrigin.maxOtherNames,
            textBytes + extra <= TableColumns.maxTextBytes
        else { return false }
        (origin, size.textBytes) = (grown, textBytes)
        return true
    }

    /// A new column for the field, or `nil` if all of it does not fit in the limits.
    private mutating func add(
        _ field: ValueField,
        named name: String,
        pathBytes: Int
    ) -> ParquetField? {
        var draft = NewColumn(lastID: lastID, source: source)
        let column = draft.column(for: field, named: name)
        var grown = size
        grown.add(column, pathBytes: pathBytes)
        grown.textBytes += draft.origins.reduce(0) { $0 + $1.origin.formerNameBytes }
        guard grown.isWithinLimits else { return nil }
        (size, lastID) = (grown, draft.lastID)
        for (id, origin) in draft.origins { columns.fieldOrigins[id] = origin }
        for (node, id) in draft.fieldIDs { fieldIDs[node] = id }
        columns.jsonFields.formUnion(draft.jsonFields)
        return column
    }
}

/// Builds the fields of a new column, which the table may then adopt.
private struct NewColumn {
    var lastID: Int
    let source: RecordSource
    var origins: [(id: Int, origin: FieldOrigin)] = []
    var fieldIDs: [(node: Int, id: Int)] = []
    var jsonFields: [Int] = []

    mutating func column(for field: ValueField, named name: String) -> ParquetField {
        let column = column(for: field.type, named: name)
        let origin = FieldOrigin(
            name: FieldOrigin.key(field.name),
            otherNames: field.aliasKeys,
            owner: source.type,
            number: field.number ?? 0,
            namedBy: source.schemaID ?? 0
        )
        origins.append((column.id, origin))
        return column
    }

    private mutating func column(for type: ValueType, named name: String) -> ParquetField {
        lastID += 1
        let id = lastID
        fieldIDs.append((type.id, id))
        let content: ParquetField.Content
        switch type.shape {
        case .leaf(let leaf):
            if leaf == .json { jsonFields.append(id) }
            content = .primitive(ParquetType(leaf))
        case .record(let fields):
            var names = ColumnNames(taken: [], isRow: false)
            let named = zip(fields, names.assign(fields.map(\.name)))
            content = .structure(named.map { column(for: $0, named: $1) })
        case .list(let item): content = .list(element: column(for: item, named: "element"))
        case .map(let keyType, let valueType):
            var key = column(for: keyType, named: "key")
            key.isRequired = true
            content = .map(key: key, value: column(for: valueType, named: "value"))
        }
        return ParquetField(id: id, name: name, content)
    }
}

extension ParquetField {
    fileprivate var isCollection: Bool {
        switch content {
        case .list, .map: true
        case .primitive, .structure: false
        }
    }

    fileprivate var fieldCount: Int { children.reduce(1) { $0 + $1.fieldCount } }
}
