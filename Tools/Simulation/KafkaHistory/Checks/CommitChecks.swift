import KafkaProtocol

/// Checks committed offsets as one register per group and partition, which members write and read.
///
/// A read may return any write that began before the read ended, unless that write was superseded:
/// another acknowledged write began after it had ended, and before the read began.
struct CommitChecks {
    private struct Register: Hashable {
        let group: String
        let topicPartition: TopicPartition
    }

    private struct Writer: Hashable {
        let process: String
        let register: Register
    }

    /// Times are indexes into the history.
    private struct Write {
        let offset: Int64
        let began: Int
        var ended = Int.max
        var isAcknowledged = false
    }

    private struct Question: Hashable {
        let process: String
        let group: String
    }

    private var writes: [Register: [Write]] = [:]
    private var inFlight: [Writer: Int] = [:]
    private var asked: [Question: Int] = [:]

    static func check(
        _ events: [HistoryEvent],
        _ violate: (HistoryViolation.Rule, String) -> Void
    ) {
        var checks = CommitChecks()
        for (now, event) in events.enumerated() {
            switch event.what {
            case .commit(let phase, let process, let group, let partition, let offset):
                let register = Register(group: group, topicPartition: partition)
                checks.take(phase, Writer(process: process, register: register), offset, now)
            case .asksCommitted(let process, let group):
                checks.asked[Question(process: process, group: group)] = now
            case .committed(let process, let group, let partition, let offset):
                let began = checks.asked[Question(process: process, group: group)] ?? now
                let register = Register(group: group, topicPartition: partition)
                guard let possible = checks.possible(register, since: began) else { continue }
                if !possible.contains(offset) {
                    violate(
                        .committedOffsetLost,
                        "group \(group) is at \(offset) of \(partition), expected one of"
                            + " \(possible.sorted())"
                    )
                }
            default: continue
            }
        }
    }

    private mutating func take(
        _ phase: HistoryEvent.Phase,
        _ writer: Writer,
        _ offset: Int64,
        _ now: Int
    ) {
        let register = writer.register
        if phase == .invoke {
            inFlight[writer] = writes[register, default: []].count
            writes[register, default: []].append(Write(offset: offset, began: now))
            return
        }
        let index: Int
        if let begun = inFlight.removeValue(forKey: writer) {
            index = begun
        } else {
            // A history that only says how commits ended.
            index = writes[register, default: []].count
            writes[register, default: []].append(Write(offset: offset, began: now))
        }
        switch phase {
        case .ok:
            writes[register]?[index].ended = now
            writes[register]?[index].isAcknowledged = true
        case .fail: writes[register]?[index] = Write(offset: .min, began: .max, ended: .max)
        case .unknown, .invoke: break
        }
    }

    /// The values that a read from `began` until now may return; `nil` if nothing was ever written.
    private func possible(_ register: Register, since began: Int) -> Set<Int64>? {
        guard let all = writes[register] else { return nil }
        let settled = all.filter { $0.isAcknowledged && $0.ended < began }
        let newest = settled.map(\.began).max()
        var possible = Set(
            all.filter { write in
                write.began != .max && newest.map { write.ended >= $0 } ?? true
            }.map(\.offset)
        )
        if newest == nil { possible.insert(-1) }
        return possible
    }
}
