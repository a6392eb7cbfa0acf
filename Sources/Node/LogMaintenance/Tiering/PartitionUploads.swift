import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import RaftRuntime

/// The uploads of one partition in one term of its leader; confined to the partition's loop.
///
/// Several may be in flight. Each continues the one before, so they are proposed in order, and if
/// one fails, the later ones are abandoned too. Their objects become orphans.
final class PartitionUploads {
    private enum Stage {
        case reading
        case writing(RemoteExtent)
        case stored(RemoteExtent)
        case proposed(RemoteExtent)

        var isProposed: Bool { if case .proposed = self { true } else { false } }

        var extent: RemoteExtent? {
            switch self {
            case .reading: nil
            case .writing(let extent), .stored(let extent), .proposed(let extent): extent
            }
        }
    }

    enum Scheduling {
        case idle
        case queued
        /// Waiting for a retry, after an error that concerns no other partition.
        case suspended
        /// The term is over.
        case ended
    }

    let partition: Partition
    let term: LeaderEpoch
    var scheduling = Scheduling.idle
    /// Records below this offset are uploaded, however few they are.
    var wanted = Offset.zero
    /// The value of the log's `appendedBytes` at which enough bytes may be pending for an upload.
    var checksAt = Int.max
    /// Its share of the node's gauges.
    var reported = (pending: 0, remote: 0)
    /// Why its last attempt failed, if the store was not the reason.
    var failure: UploadError?
    private var inFlight: [(object: ObjectName, stage: Stage)] = []
    private var waiters: [(through: Offset, wait: UploadWait)] = []

    init(_ partition: Partition, term: LeaderEpoch) {
        self.partition = partition
        self.term = term
    }

    var log: PartitionLog { partition.log }

    /// With a lag, only the records below ``wanted`` are uploaded.
    var copyLag: TopicTiering.CopyLag? { partition.configuration.tiering.copyLag }

    var objects: [ObjectName] { inFlight.map(\.object) }

    var isReading: Bool { inFlight.last.map { $0.stage.extent == nil } ?? false }

    /// Where the next upload continues.
    var nextOffset: Offset {
        let sent = inFlight.compactMap(\.stage.extent).last?.offsets.upperBound ?? .zero
        return max(sent, log.uploadedEndOffset, log.localStartOffset)
    }

    /// Raises ``wanted`` over the records that have waited for the topic's lag, if it has one.
    func applyCopyLag(now: ClusterTime) {
        guard let copyLag else { return }
        let end = log.endOfDueRecords(
            from: nextOffset,
            bytes: copyLag.bytes,
            milliseconds: copyLag.milliseconds,
            now: now
        )
        wanted = max(wanted, end)
    }

    // MARK: Stages

    func begin(_ object: ObjectName, absorbing maxBytes: Int, now: ClusterTime) -> UploadPlan {
        precondition(
            !isReading,
            "\(partition.id) begins an upload before the end of the last is known"
        )
        var plan = UploadPlan(log, from: nextOffset)
        if inFlight.isEmpty { plan.absorbExtents(of: log, maxBytes: maxBytes, now: now) }
        inFlight.append((object, .reading))
        return plan
    }

    func read(_ extent: RemoteExtent, into object: ObjectName) {
        guard let index = index(of: object) else { return }
        guard case .reading = inFlight[index].stage else {
            preconditionFailure("\(object.key) is read in stage \(inFlight[index].stage)")
        }
        inFlight[index].stage = .writing(extent)
    }

    func stored(_ object: ObjectName) {
        guard let index = index(of: object) else { return }
        guard case .writing(let extent) = inFlight[index].stage else {
            preconditionFailure("\(object.key) is stored in stage \(inFlight[index].stage)")
        }
        inFlight[index].stage = .stored(extent)
    }

    /// Gives up an upload that was not proposed, and those that continue it.
    func abandon(_ object: ObjectName) {
        guard let index = index(of: object) else { return }
        // The collector would delete the object of a proposal that may still be committed.
        precondition(
            !inFlight[(index + 1)...].contains(where: \.stage.isProposed),
            "\(partition.id) has proposed an upload that continues \(object.key)"
        )
        inFlight.removeSubrange(index...)
    }

    /// Proposes the uploads that are stored and whose turn it is; false if Raft refuses one.
    ///
    /// `applied` is called with each once its entry is applied.
    func proposeStored(applied: @escaping (RemoteExtent) -> Void) -> Bool {
        while let next = inFlight.firstIndex(where: { !$0.stage.isProposed }),
            case (let object, .stored(let extent)) = inFlight[next]
        {
            inFlight[next].stage = .proposed(extent)
            var isRefused = false
            let isProposed = extent.propose(to: partition, in: term) { [self] result in
                switch result {
                case .success:
                    inFlight.removeAll { $0.object == object }
                    applied(extent)
                // The entry may still be committed, and the term is over.
                case .failure(.outcomeUnknown): break
                case .failure: isRefused = true
                }
            }
            if !isProposed || isRefused {
                abandon(object)
                return false
            }
        }
        return true
    }

    private func index(of object: ObjectName) -> Int? {
        inFlight.firstIndex { $0.object == object }
    }

    // MARK: Waiting

    func add(_ wait: UploadWait, through offset: Offset) {
        wait.expect()
        waiters.append((offset, wait))
        wanted = max(wanted, offset)
    }

    func finishWaiters() {
        let end = log.uploadedEndOffset
        let done = waiters.filter { $0.through <= end }
        waiters.removeAll { $0.through <= end }
        for waiter in done { waiter.wait.succeed() }
    }

    func failWaiters(with error: UploadError) {
        finishWaiters()
        for waiter in waiters { waiter.wait.fail(with: error) }
        waiters = []
    }
}

/// Ends when all of its partitions have uploaded, or the first has failed; confined to one loop.
final class UploadWait {
    private let signal = Signal()
    /// Includes one extra until ``wait()``, so that the wait does not end while partitions are
    /// added.
    private var remaining = 1
    private var failure: UploadError?

    fileprivate func expect() { remaining += 1 }

    fileprivate func succeed() {
        precondition(remaining > 0, "more uploads end than were awaited")
        remaining -= 1
        if remaining == 0 { signal.fire() }
    }

    func fail(with error: UploadError) {
        failure = failure ?? error
        signal.fire()
    }

    func wait() async throws(UploadError) {
        succeed()
        await signal.wait()
        if let failure { throw failure }
    }
}
