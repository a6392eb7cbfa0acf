import Platform

/// The records of a keyed load: they go to the partitions in turn, as keys spread them.
struct KeyedPlan: Sendable {
    let partitions: Int
    /// The maximum number of records in a batch.
    let batchRecords: Int
    /// The records of all partitions; `Int.max` if only the time ends the run.
    let records: Int
    /// How long the oldest record waits for others: until its batch is full, or the linger time.
    let delay: Int64
    /// The time from one record of a partition to the next; 0 without a rate.
    let spacing: Int64
    /// How long new batches are made without a rate.
    let duration: Int64?
    private let schedule: SendSchedule?

    init(_ settings: BenchSettings, partitions: Int) {
        self.partitions = partitions
        batchRecords = settings.effectiveRecordsPerRequest
        schedule = settings.rate.map {
            SendSchedule(rate: $0, recordsPerRequest: 1, producers: partitions)
        }
        var records = settings.records ?? .max
        if let rate = settings.rate, let duration = settings.effectiveDuration {
            records = min(records, Int(min(1e18, rate * Double(duration) / 1e9).rounded(.up)))
        }
        self.records = records
        duration = schedule == nil ? settings.effectiveDuration : nil
        spacing = schedule?.departure(of: 1, from: 0) ?? 0
        let filling = schedule?.departure(of: batchRecords - 1, from: 0) ?? 0
        delay = min(filling, .milliseconds(settings.lingerMilliseconds.rawValue))
    }

    /// Nanoseconds from the start to a partition's record; `nil` if it has no such record.
    func due(_ record: Int, of partition: Int) -> Int64? {
        guard record < quota(of: partition) else { return nil }
        return schedule?.departure(of: record, from: partition) ?? 0
    }

    /// The number of records in a batch whose first record has been due for `age`.
    func count(from first: Int, of partition: Int, age: Int64) -> Int {
        let due = spacing > 0 ? Int(age / spacing) + 1 : .max
        return min(due, batchRecords, quota(of: partition) - first)
    }

    var hasRate: Bool { schedule != nil }

    private func quota(of partition: Int) -> Int {
        records / partitions + (partition < records % partitions ? 1 : 0)
    }
}

extension BenchSettings {
    func keyedPlan(partitions: Int) -> KeyedPlan? {
        mode == .keyed ? KeyedPlan(self, partitions: partitions) : nil
    }
}
