import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import RaftRuntime

/// Repairs one partition's files: surveys damaged segments, repairs them, and rebuilds indexes.
actor PartitionRepair: LoopActor {
    /// The state of a damaged segment, kept between attempts.
    private struct Surveyed {
        var damage: [SegmentDamage]
        /// Where the last repair found no copy.
        var blockedAt: Offset?
    }

    /// How many ranges of a segment a log line names, and a retry reads again.
    private static let sampledRanges = 16

    nonisolated let loop: EventLoop

    private let partition: Partition
    private let maintenance: MaintenanceEnvironment
    private let limiter: LogLimiter
    /// By the path of the log file.
    private var surveyed: [String: Surveyed] = [:]

    init(_ partition: Partition, on loop: EventLoop, in maintenance: MaintenanceEnvironment) {
        self.loop = loop
        self.partition = partition
        self.maintenance = maintenance
        limiter = LogLimiter(every: .seconds(60), clock: loop.clock)
    }

    private var log: PartitionLog { partition.log }

    private var damagedSegments: [Segment] {
        var segments: [Segment] = []
        for damage in log.damage where damage.path != segments.last?.files.logPath {
            if let segment = log.segment(of: damage) { segments.append(segment) }
        }
        return segments
    }

    /// Tries every repair once; returns whether any succeeded.
    func attempt(on shard: PartitionShard) async -> Bool {
        let damaged = damagedSegments
        let paths = Set(damaged.map(\.files.logPath))
        surveyed = surveyed.filter { paths.contains($0.key) }
        if surveyed.count < damaged.count {
            await PartitionFileRepair(metrics: maintenance.repairMetrics).verify(
                partition,
                on: shard
            )
        }
        var hasProgressed = false
        for segment in damaged {
            await reportingFailure(shard) { try await survey(segment, shard) }
        }
        for segment in damagedSegments where shard.localNode.mayRepair {
            if await repair(segment, shard) { hasProgressed = true }
        }
        for segment in log.segments where segment.files.isIndexDamaged {
            await reportingFailure(shard) {
                if try await rebuildIndexes(of: segment, shard) { hasProgressed = true }
            }
        }
        return hasProgressed
    }

    private func reportingFailure(_ shard: PartitionShard, _ body: () async throws -> Void) async {
        do {
            try await body()
        } catch let damage as SegmentDamage {
            partition.report(damage)
        } catch {
            logFailure("\(error)", shard)
        }
    }

    private func logFailure(_ error: String, _ shard: PartitionShard) {
        guard !partition.isRemoved else { return }
        limiter.limited { suppressed in
            shard.localNode.log.warning(
                "a repair failed; it is tried again",
                ["partition": "\(partition.id)", "error": error, "suppressed": "\(suppressed)"]
            )
        }
    }

    // MARK: Surveying

    /// Narrows the damage that reads have reported to the ranges that are really damaged.
    private func survey(_ damaged: Segment, _ shard: PartitionShard) async throws {
        guard let segment = log.current(damaged) else { return }
        let (path, epochs) = (segment.files.logPath, log.epochs)
        let known = surveyed[path]?.damage ?? []
        if known == log.damage(of: segment), try await isStillDamaged(known, in: segment, shard) {
            return
        }
        let survey = SegmentSurvey(segment, epochs: epochs)
        var ranges: [DamagedRange] = []
        while !survey.isDone {
            ranges += try await shard.step(.repair) {
                let before = survey.bytesRead
                var found: [DamagedRange] = []
                while let finding = try survey.next(readingUpTo: before + SegmentSurvey.stepBytes) {
                    if case .damaged(let range) = finding { found.append(range) }
                }
                return (found, survey.bytesRead - before)
            }
            guard log.current(segment) != nil else { return }
        }
        ranges.removeAll { $0.offsets.isEmpty }
        log.setSurveyed(ranges, of: segment)
        surveyed[path] = Surveyed(damage: log.damage(of: segment))
        let old = Set(known.map(\.offsets))
        announce(ranges.filter { !old.contains($0.offsets) }, in: path, shard)
        guard ranges.isEmpty else { return }
        shard.readLimiter.limited { suppressed in
            shard.localNode.log.warning(
                "a segment that could not be read is intact now; the disk may be failing",
                ["partition": "\(partition.id)", "file": path, "suppressed": "\(suppressed)"]
            )
        }
    }

    /// A device error may be temporary, and an operator may restore a file.
    private func isStillDamaged(
        _ known: [SegmentDamage],
        in segment: Segment,
        _ shard: PartitionShard
    ) async throws -> Bool {
        for damage in known.prefix(Self.sampledRanges) {
            let survey = SegmentSurvey(
                segment,
                epochs: log.epochs,
                from: .init(position: damage.position, offset: damage.offsets.lowerBound)
            )
            let finding = try await shard.step(.repair) {
                (try survey.next(readingUpTo: 1), survey.bytesRead)
            }
            if case .batch = finding { return false }
        }
        return true
    }

    private func announce(_ ranges: [DamagedRange], in path: String, _ shard: PartitionShard) {
        guard let first = ranges.first else { return }
        CoverageMark.damageSurveyed.hit()
        maintenance.repairMetrics.damageFound.increment(by: ranges.count)
        var offsets = ranges.prefix(Self.sampledRanges).map {
            "\($0.offsets.lowerBound)-\($0.offsets.upperBound - 1)"
        }
        if ranges.count > offsets.count { offsets.append("...") }
        let isInBucket = ranges.allSatisfy {
            log.remote.hasOriginals(of: $0.offsets, log.compactionState)
        }
        let remedy =
            isInBucket
            ? "none needed while the object store has these offsets"
            : Self.remedy(
                isStandalone: shard.raft.transport == nil,
                isAlone: partition.replica.isAlone,
                mayRepair: shard.localNode.mayRepair
            )
        shard.localNode.log.error(
            "a segment is damaged; this replica cannot serve the offsets until they are repaired",
            [
                "partition": "\(partition.id)", "file": path,
                "offsets": offsets.joined(separator: ","), "reason": first.reason, "remedy": remedy,
            ]
        )
    }

    /// `chronik-server repair` refuses a node of a cluster, even for a partition with one replica.
    static func remedy(isStandalone: Bool, isAlone: Bool, mayRepair: Bool) -> String {
        if isAlone {
            return "no other replica exists; restore the file from a backup, or "
                + (isStandalone
                    ? "stop the node and run `chronik-server repair`"
                    : "delete the records through these offsets, or the topic, and then run"
                        + " `chronik undo purge`")
        }
        return mayRepair
            ? "none needed while another replica has these offsets"
            : "finish the upgrade: repairs from other replicas need feature level 2"
    }

    // MARK: Repairing

    private func repair(_ damaged: Segment, _ shard: PartitionShard) async -> Bool {
        let path = damaged.files.logPath
        guard let segment = log.current(damaged), let known = surveyed[path] else { return false }
        let repair = SegmentRepair(
            segment,
            of: partition,
            on: shard,
            in: maintenance,
            blockedAt: known.blockedAt
        )
        switch await repair.run() {
        case .repaired:
            CoverageMark.rangeRepaired.hit()
            maintenance.repairMetrics.segmentsRepaired.increment()
            shard.localNode.log.info(
                "a damaged segment was repaired",
                ["partition": "\(partition.id)", "file": path]
            )
            return true
        case .noGoodCopy(let offset):
            CoverageMark.repairFoundNoCopy.hit()
            surveyed[path]?.blockedAt = offset
        case .interrupted: break
        case .failed(let error): logFailure(error, shard)
        }
        return false
    }

    private func rebuildIndexes(of marked: Segment, _ shard: PartitionShard) async throws -> Bool {
        // A flush would append entries at the places that the old counts give.
        guard log.segments.last?.files !== marked.files || log.sealNewestSegment(),
            let segment = log.current(marked), log.damage(of: segment).isEmpty
        else { return false }
        let rebuild = IndexRebuild(
            segment,
            epochs: log.epochs,
            intervalBytes: log.configuration.indexIntervalBytes
        )
        while !rebuild.isDone {
            try await shard.step(.repair) { ((), try rebuild.step()) }
            guard log.current(segment) != nil else { return false }
        }
        // After the segment's removal, this would leave indexes without their log.
        let written = await shard.dataDisk.segmentWriter.run(if: log.current(segment) != nil) {
            Result { try rebuild.write() }
        }
        guard let written else { return false }
        log.replaceIndexes(of: try written.get())
        segment.files.isIndexDamaged = false
        await shard.requestFlush(partition)
        CoverageMark.indexRebuilt.hit()
        maintenance.repairMetrics.indexesRebuilt.increment()
        shard.localNode.log.warning(
            "the indexes of a segment were damaged or incomplete, and were rebuilt",
            ["partition": "\(partition.id)", "file": segment.files.logPath]
        )
        return true
    }
}
