import KafkaProtocol
import Platform

/// Reads the state of a partition's directory at startup; blocks, reads no batch and deletes no
/// file.
struct LogRecovery {
    /// `nil` for a log that so far has been only in the write-ahead log.
    let checkpoint: Checkpoint?
    /// Segments whose files are missing or short.
    let damage: [SegmentDamage]
    let leftovers: Leftovers

    /// - Throws: `FileError`, ``ForeignDirectory``, or ``LogDamage`` when the checkpoint is damaged.
    init(_ directory: ClaimedDirectory) throws {
        let place = directory.place
        let owner = try place.owner()
        let isOwn = owner == .topic(directory.topicID)
        let isForeign = !isOwn && owner != .unnamed
        if isForeign, place.hasCheckpoint {
            throw ForeignDirectory(path: place.identityPath, owner: owner)
        }
        checkpoint = try Checkpoint.read(from: place)
        damage = try (checkpoint?.segments ?? []).compactMap(Self.checkSize)
        var leftovers = try Leftovers(
            beside: checkpoint ?? Checkpoint(),
            in: place,
            isOwn: isOwn || checkpoint != nil
        )
        if isForeign { leftovers.add(foreignIdentity: place.identityPath) }
        self.leftovers = leftovers
        if !isForeign { try directory.open() }
    }

    private static func checkSize(_ segment: Segment) throws -> SegmentDamage? {
        let (files, path) = (segment.files.directory.files, segment.files.logPath)
        let size = files.exists(path) ? try files.open(path, .read).size() : nil
        guard size ?? 0 < segment.size else { return nil }
        return SegmentDamage(
            path: path,
            offsets: segment.offsets,
            position: 0,
            reason: size.map { "the file has \($0) of its \(segment.size) bytes" }
                ?? "the file is missing"
        )
    }
}
