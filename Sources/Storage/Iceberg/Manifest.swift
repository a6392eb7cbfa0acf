import Bytes
import Platform
import TableRows

/// The data files of one schema and one partition spec.
package struct Manifest: Sendable {
    package let spec: PartitionSpec
    package let schemaID: Int32
    /// The JSON of the schema, which the table's metadata may no longer list.
    let schema: String
    /// Without those that its snapshot has deleted.
    package internal(set) var files: [DataFile] = []

    init(spec: PartitionSpec, schemaID: Int32, schema: String) {
        (self.spec, self.schemaID, self.schema) = (spec, schemaID, schema)
    }

    package init(decoding bytes: ByteSlice, of entry: ManifestFile) throws(MalformedTable) {
        do throws(MalformedBytes) {
            let avro = try AvroFile(decoding: bytes)
            guard let schema = avro["schema"] else { throw .unexpectedNull(field: "schema") }
            self.init(spec: entry.spec, schemaID: entry.file.schemaID, schema: schema)
            var reader = ByteReader(avro.records)
            for _ in 0..<avro.count {
                if let file = try DataFile.read(spec, from: &reader) { files.append(file) }
            }
        } catch {
            throw MalformedTable("the manifest is malformed: \(error)")
        }
    }

    /// The manifest as `snapshot` writes it, which removes the `deleted` files.
    func encoded(deleting deleted: [DataFile], by snapshot: Int64, at location: String) -> ByteSlice
    {
        var out = ByteWriter(capacity: 4_096)
        for each in files {
            let added = each.file.attempt
            each.write(
                as: added == snapshot ? .added : .existing,
                by: added,
                at: location,
                to: &out
            )
        }
        for each in deleted { each.write(as: .deleted, by: snapshot, at: location, to: &out) }
        let header = [
            ("avro.schema", DataFile.entrySchema(spec)), ("schema", schema),
            ("schema-id", "\(schemaID)"), ("partition-spec", spec.fields.text),
            ("partition-spec-id", "\(spec.rawValue)"), ("format-version", "2"), ("content", "data"),
        ]
        let count = files.count + deleted.count
        return AvroFile(header: header, count: count, records: out.finishContiguous()).encoded()
    }
}

/// An entry of a manifest list.
package struct ManifestFile: Sendable, Equatable {
    package let file: TableFile
    package let spec: PartitionSpec
    private let byteCount: Int64
    private let oldestVersion: Int64
    /// The added, existing and deleted files, and then the rows of each.
    private let counts: [Int64]
    private let hasUndatedFiles: Bool
    /// `nil` if no file has a day.
    let days: ClosedRange<Int32>?

    /// The number of files that are not deleted.
    package var fileCount: Int64 { counts[0] + counts[1] }

    private static let schema: String = {
        typealias Text = AvroSchemaText
        let summary = Text.record(
            "r508",
            [
                Text.field(509, "contains_null", "boolean"),
                Text.field(510, "lower_bound", "bytes", optional: true),
                Text.field(511, "upper_bound", "bytes", optional: true),
            ]
        )
        let summaries = #"{"type":"array","element-id":508,"items":\#(summary)}"#
        let fields = [
            (500, "manifest_path", "string"), (501, "manifest_length", "long"),
            (502, "partition_spec_id", "int"), (517, "content", "int"),
            (515, "sequence_number", "long"), (516, "min_sequence_number", "long"),
            (503, "added_snapshot_id", "long"), (504, "added_files_count", "int"),
            (505, "existing_files_count", "int"), (506, "deleted_files_count", "int"),
            (512, "added_rows_count", "long"), (513, "existing_rows_count", "long"),
            (514, "deleted_rows_count", "long"),
        ]
        return Text.record(
            "manifest_file",
            fields.map { Text.field($0.0, $0.1, $0.2) }
                + [Text.field(507, "partitions", summaries, optional: true)]
        )
    }()

    init(_ file: TableFile, of manifest: Manifest, deleting deleted: [DataFile], byteCount: Int) {
        (self.file, spec, self.byteCount) = (file, manifest.spec, Int64(byteCount))
        oldestVersion = manifest.files.map(\.file.version).min() ?? file.version
        let groups = [
            manifest.files.filter { $0.file.attempt == file.attempt },
            manifest.files.filter { $0.file.attempt != file.attempt }, deleted,
        ]
        counts =
            groups.map { Int64($0.count) } + groups.map { $0.reduce(0) { $0 + $1.statistics.rows } }
        let all = groups.joined().map(\.statistics.day)
        hasUndatedFiles = all.contains(.none)
        let numbers = all.compactMap { if case .day(let day) = $0 { day } else { nil } }.sorted()
        days = numbers.first.map { $0...(numbers.last ?? $0) }
    }

    private init(from reader: inout ByteReader) throws(MalformedBytes) {
        file = try reader.readTableFile(.manifest)
        byteCount = try reader.readAvroCount()
        spec = try reader.readVarint() == 0 ? .byDay : .unpartitioned
        // The content is always data, and the file's name has the sequence number and the snapshot.
        for _ in 0..<2 { _ = try reader.readVarlong() }
        oldestVersion = try reader.readVarlong()
        _ = try reader.readVarlong()
        counts = try (0..<6).map { _ throws(MalformedBytes) in try reader.readAvroCount() }
        _ = try reader.readAvroIsPresent()
        let summaries = try reader.readAvroList { reader throws(MalformedBytes) in
            let hasNull = try reader.readInt8() != 0
            var bounds: [Int32] = []
            for _ in 0..<2 where try reader.readAvroIsPresent() {
                bounds.append(Int32(clamping: try reader.readAvroBound()))
            }
            return (hasNull, bounds.min().map { $0...(bounds.max() ?? $0) })
        }
        (hasUndatedFiles, days) = summaries.first ?? (false, nil)
    }

    private func write(at location: String, to out: inout ByteWriter) {
        out.writeAvro(location + "/" + file.key)
        let numbers = [
            byteCount, Int64(spec.rawValue), 0, file.version, oldestVersion, file.attempt,
        ]
        for number in numbers + counts { out.writeVarlong(number) }
        out.writeAvro(isPresent: true)
        out.writeAvro(spec == .byDay ? [days] : []) { days, out in
            out.write(UInt8(hasUndatedFiles ? 1 : 0))
            for bound in [days?.lowerBound, days?.upperBound] {
                out.writeAvro(isPresent: bound != nil)
                if let bound { out.writeAvro(bound: bound) }
            }
        }
    }

    package static func list(decoding bytes: ByteSlice) throws(MalformedTable) -> [ManifestFile] {
        do throws(MalformedBytes) {
            let avro = try AvroFile(decoding: bytes)
            var reader = ByteReader(avro.records)
            return try (0..<avro.count).map { _ throws(MalformedBytes) in try Self(from: &reader) }
        } catch {
            throw MalformedTable("the manifest list is malformed: \(error)")
        }
    }

    static func encode(
        _ list: [ManifestFile],
        header: [(key: String, value: String)],
        at location: String
    ) -> ByteSlice {
        var out = ByteWriter(capacity: 1_024)
        for entry in list { entry.write(at: location, to: &out) }
        let header = [("avro.schema", schema), ("format-version", "2")] + header
        return AvroFile(header: header, count: list.count, records: out.finishContiguous())
            .encoded()
    }
}
