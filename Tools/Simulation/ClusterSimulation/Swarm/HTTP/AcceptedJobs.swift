/// The jobs whose acceptance over HTTP was confirmed, none of which may return.
///
/// Its times are virtual nanoseconds.
struct AcceptedJobs {
    struct Job: Hashable {
        /// The record's id in the ``SwarmLedger``.
        let id: Int
        let offset: Int64
    }

    private var confirmed: [Job: (receipt: String, time: Int64)] = [:]
    /// `nil` while the operator may move the queue back.
    private var judgedSince: Int64? = 0

    /// Call it before the operator may move the queue back, which delivers accepted jobs again.
    mutating func suspend() { (confirmed, judgedSince) = ([:], nil) }

    mutating func resume(at now: Int64) { judgedSince = judgedSince ?? now }

    func judges(deliveryAskedAt time: Int64) -> Bool { time >= judgedSince ?? .max }

    /// Describes the violation if another delivery of the job was accepted too.
    mutating func confirm(_ job: Job, by receipt: String, askedAt: Int64, at now: Int64) -> String?
    {
        guard judges(deliveryAskedAt: askedAt) else { return nil }
        guard let earlier = confirmed[job] else {
            confirmed[job] = (receipt, now)
            return nil
        }
        return earlier.receipt == receipt ? nil : "job \(job.id) at \(job.offset) is accepted twice"
    }

    /// Describes the violation; a request from before the confirmation may have had an earlier lock.
    func flaw(ofDelivering job: Job, askedAt: Int64) -> String? {
        guard let accepted = confirmed[job], accepted.time <= askedAt else { return nil }
        return "job \(job.id) at \(job.offset) returns after its acceptance"
    }

    /// Keeps its size out of a long run's memory.
    mutating func forget(where isGone: (Job) -> Bool) {
        confirmed = confirmed.filter { !isGone($0.key) }
    }
}
