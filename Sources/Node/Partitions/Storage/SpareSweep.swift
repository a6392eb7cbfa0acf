import LogStorage
import Platform

/// Releases the spare segment files of one loop's partitions when they expire or space is short.
struct SpareSweep {
    private static let interval = Nanoseconds.milliseconds(500)

    private var due = MonotonicTime.min

    mutating func run(
        on partitions: some Sequence<Partition>,
        in dataDisk: DataDisk,
        isDiskFull: Bool,
        at now: MonotonicTime
    ) {
        guard now >= due, let budget = dataDisk.segmentDisk?.spareBudget,
            budget.reservedBytes > 0
        else { return }
        due = now + Self.interval
        let (files, topics) = (dataDisk.files, dataDisk.dataDirectory + "/topics")
        dataDisk.coldReader.execute {
            // A disk that cannot be measured counts as full, which only ends the reuse of files.
            budget.observe(freeBytes: (try? files.availableBytes(topics)) ?? 0)
        }
        let holders = partitions.filter { $0.log.hasSpares }.sorted { $0.groupID < $1.groupID }
        for partition in holders {
            for job in partition.log.releaseSpares(all: isDiskFull) {
                dataDisk.segmentWriter.execute(job)
            }
        }
    }
}
