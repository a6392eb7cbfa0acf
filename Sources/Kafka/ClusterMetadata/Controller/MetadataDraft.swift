import Platform
import Security

/// One decision in progress: the records that managers have added, and the image with them replayed.
///
/// A manager that throws must not have added a record. If it can fail after its first record, it
/// works on a ``fork()``.
package struct MetadataDraft: Sendable {
    /// Who sent the command, and when; an ``UndoAct`` records both.
    struct Origin: Sendable {
        var principal: String?
        var host: String?
        var groups: [Principal] = []
        var time: ClusterTime = 0
    }

    package var settings: MetadataController.Settings
    var origin: Origin
    /// Includes all earlier decisions, whether they are committed or not.
    package private(set) var image: MetadataImage
    private(set) var records: [MetadataRecord] = []
    /// For a fork, the number of records that its parent had.
    private var forkedAfter: Int?

    init(on image: MetadataImage, settings: MetadataController.Settings, origin: Origin = Origin())
    {
        self.image = image
        self.settings = settings
        self.origin = origin
    }

    package mutating func add(_ new: [MetadataRecord]) {
        for record in new { image.replay(record) }
        records += new
    }

    /// An empty draft on top of this one, which is either merged or dropped.
    func fork() -> Self {
        var fork = Self(on: image, settings: settings, origin: origin)
        fork.forkedAfter = records.count
        return fork
    }

    /// Takes over the records of a fork; this draft must not have changed since the fork was made.
    mutating func merge(_ fork: Self) {
        precondition(
            fork.forkedAfter == records.count,
            "a fork made after \(fork.forkedAfter ?? -1) records is merged after \(records.count)"
        )
        image = fork.image
        records += fork.records
    }

    mutating func takeRecords() -> [MetadataRecord] {
        defer { records = [] }
        return records
    }
}
