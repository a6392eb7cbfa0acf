import Platform

/// The limits of a simulated disk, like those of a cloud volume.
package struct DiskLimits: Sendable {
    let bytesPerSecond: Int
    let operationsPerSecond: Int

    package init(bytesPerSecond: Int, operationsPerSecond: Int) {
        self.bytesPerSecond = bytesPerSecond
        self.operationsPerSecond = operationsPerSecond
    }
}

/// Keeps a simulated disk within its limits: writes are charged at their sync, and the workers that
/// sync begin no job until the disk has paid for them.
final class DiskQueue {
    private static let journalOperations = 2

    var limits: DiskLimits? { didSet { busyUntil = 0 } }
    private(set) var busyUntil: Int64 = 0

    /// Each written file costs an operation, and their growth a commit of the journal.
    func sync(_ files: [FileImage], at now: Int64) {
        guard limits != nil else { return }
        let sizes = files.map(\.unsyncedBytes).filter { $0 > 0 }
        let journal = files.contains(where: \.hasGrown) ? Self.journalOperations : 0
        charge(bytes: sizes.reduce(0, +), operations: sizes.count + journal, at: now)
    }

    func commitJournal(at now: Int64) {
        charge(bytes: 0, operations: Self.journalOperations, at: now)
    }

    private func charge(bytes: Int, operations: Int, at now: Int64) {
        guard let limits else { return }
        let transfer = Int64.seconds(Int64(bytes)) / Int64(limits.bytesPerSecond)
        let seeks = Int64.seconds(Int64(operations)) / Int64(limits.operationsPerSecond)
        busyUntil = max(busyUntil, now) + max(transfer, seeks)
    }
}
