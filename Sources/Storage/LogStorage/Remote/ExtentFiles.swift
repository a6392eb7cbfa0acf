import Bytes
import KafkaProtocol
import Platform

/// A checkpoint's reference to a file with a run of its extents.
///
/// The file is `<first offset, 20 digits>.<checksum>.extents`, beside the segments. It is part of the
/// checkpoint: synced before it, read with it, and damage to it is damage to the checkpoint.
struct ExtentFile: Sendable, Hashable {
    static let maxExtents = 4096
    private static let maxBytes = 128 * maxExtents
    private static let suffix = ".extents"

    let base: Offset
    let count: Int
    /// CRC-32C of the whole file.
    let checksum: UInt32

    func path(in directory: SegmentDirectory) -> String {
        "\(directory.stem(of: base)).\(checksum)\(Self.suffix)"
    }

    static func isName(_ name: String) -> Bool {
        let fields = name.dropLast(suffix.count).split(separator: ".")
        return name.hasSuffix(suffix) && fields.count == 2 && fields[0].count == 20
            && fields.allSatisfy { UInt64($0) != nil }
    }

    static func encoded(_ extents: ArraySlice<RemoteExtent>) -> ByteSlice {
        var out = ByteWriter(capacity: 4 + 80 * extents.count)
        Array(extents).write(to: &out)
        return out.finishContiguous()
    }

    /// The extents in this file, given the remote log of its checkpoint.
    func extents(of remote: RemoteLog) -> ArraySlice<RemoteExtent> {
        remote.extents(from: base).prefix(count)
    }

    /// - Throws: `FileError`, or ``LogDamage`` if the file is missing or changed.
    fileprivate func read(in directory: SegmentDirectory) throws -> [RemoteExtent] {
        let (path, files) = (path(in: directory), directory.files)
        let bytes = files.exists(path) ? try files.readAll(path, limit: Self.maxBytes) : ByteSlice()
        var reader = ByteReader(bytes)
        guard ObjectBody(bytes).checksum == checksum,
            let extents = try? [RemoteExtent](from: &reader), extents.count == count,
            extents.first?.offsets.lowerBound == base
        else {
            throw LogDamage(
                path: path,
                failure: "the checkpoint's list of extents is damaged or missing"
            )
        }
        return extents
    }
}

/// A long list of extents as a checkpoint stores it, so that a flush writes only the runs that changed.
///
///     count u32, per file: first offset i64, extents u32, CRC-32C u32; then the newest extents
struct ExtentFiles: Sendable, Equatable {
    private(set) var files: [ExtentFile] = []
    /// The extents after those in the files, which are too few to fill another file.
    private var newest: [RemoteExtent] = []

    /// Durably writes the runs that the files of `stored` lack, and blocks; `nil` for a short list.
    init?(
        writing remote: RemoteLog,
        after stored: Checkpoint,
        in directory: SegmentDirectory
    ) throws(FileError) {
        guard remote.extents.count >= ExtentFile.maxExtents else { return nil }
        var unchanged = (stored.extentFiles?.files ?? []).filter {
            $0.extents(of: remote) == $0.extents(of: stored.remote)
        }[...]
        var rest = remote.extents[...]
        while let base = rest.first?.offsets.lowerBound {
            let next = unchanged.first?.base ?? Offset(.max)
            let run = rest.prefix(ExtentFile.maxExtents).prefix { $0.offsets.lowerBound < next }
            if unchanged.isEmpty, run.count < ExtentFile.maxExtents { break }
            let file: ExtentFile
            if run.isEmpty {
                file = unchanged.removeFirst()
            } else {
                let body = ObjectBody(ExtentFile.encoded(run))
                file = ExtentFile(base: base, count: run.count, checksum: body.checksum)
                // After a failed flush, the checkpoint on disk may name the same file.
                try directory.files.replaceAtomically(file.path(in: directory), with: body.bytes)
            }
            files.append(file)
            rest = rest.dropFirst(file.count)
        }
        newest = Array(rest)
    }

    /// The whole list; blocks.
    func read(in directory: SegmentDirectory) throws -> [RemoteExtent] {
        try files.flatMap { try $0.read(in: directory) } + newest
    }

    func encoded() -> ByteSlice {
        var out = ByteWriter(capacity: 8 + 16 * files.count + 80 * newest.count)
        out.write(UInt32(files.count))
        for file in files {
            out.write(file.base.rawValue)
            out.write(UInt32(file.count))
            out.write(file.checksum)
        }
        newest.write(to: &out)
        return out.finishContiguous()
    }

    init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        for _ in 0..<(try reader.readUInt32()) {
            let (base, count) = (Offset(try reader.read()), Int(try reader.readUInt32()))
            guard base > files.last?.base ?? Offset(-1) else { throw .invalidLength(base.rawValue) }
            files.append(ExtentFile(base: base, count: count, checksum: try reader.read()))
        }
        newest = try [RemoteExtent](from: &reader)
        guard reader.remaining == 0 else { throw .trailingBytes(reader.remaining) }
    }
}
