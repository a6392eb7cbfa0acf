import KafkaProtocol
import Platform

/// Reads the state of a partition's directory at startup; blocks, opens no segment and deletes no
/// file.
struct LogRecovery {
    /// `nil` for a log that so far has been only in the write-ahead log.
    let checkpoint: Checkpoint?
    /// Segments whose files are missing or short.
    let damage: [SegmentDamage]
    /// Whether the newest segment's file is longer than its batches.
    private(set) var hasTrailingBytes = false
    let leftovers: Leftovers

    /// - Throws: `FileError`, ``ForeignDirectory``, or ``LogDamage`` when the checkpoint is damaged.
    init(_ directory: ClaimedDirectory, synced: (any Volume)? = nil) throws {
        let place = directory.place
        let owner = try place.owner()
        let isOwn = owner == .topic(directory.topicID)
        let isForeign = !isOwn && owner != .unnamed
        if isForeign, place.hasCheckpoint {
            throw ForeignDirectory(path: place.identityPath, owner: owner)
        }
        checkpoint = try Checkpoint.read(from: place)
        var damage: [SegmentDamage] = []
        for segment in checkpoint?.segments ?? [] {
            let size = try place.files.size(of: segment.files.logPath)
            if size ?? 0 < segment.size { damage.append(Self.damage(of: segment, size: size)) }
            hasTrailingBytes = size ?? 0 > segment.size
        }
        self.damage = damage
        var leftovers = try Leftovers(
            beside: checkpoint ?? Checkpoint(),
            in: place,
            isOwn: isOwn || checkpoint != nil
        )
        if isForeign { leftovers.add(foreignIdentity: place.identityPath) }
        self.leftovers = leftovers
        if !isForeign { try directory.open(isNamed: isOwn, synced: synced) }
    }

    private static func damage(of segment: Segment, size: Int?) -> SegmentDamage {
        SegmentDamage(
            path: segment.files.logPath,
            offsets: segment.offsets,
            position: 0,
            reason: size.map { "the file has \($0) of its \(segment.size) bytes" }
                ?? "the file is missing"
        )
    }
}
