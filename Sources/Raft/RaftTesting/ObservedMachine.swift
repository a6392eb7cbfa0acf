import Bytes
import Raft
import RaftRuntime

/// The results that the replicas of a trial have returned so far, and the first violation.
final class TrialLedger: @unchecked Sendable {
    // Unchecked: a simulation runs on one thread.
    let seed: UInt64
    private var results: [LogIndex: ByteSlice] = [:]
    private(set) var violation: TrialViolation?

    init(seed: UInt64) { self.seed = seed }

    var entries: Int { results.count }

    func broken(_ violation: TrialViolation) {
        if self.violation == nil { self.violation = violation }
    }

    func recordResult(_ response: ByteSlice, to index: LogIndex) {
        if let known = results[index] {
            if known != response { broken(.answersDiffer(seed: seed, index: index)) }
        } else {
            results[index] = response.copied()
        }
    }

    func stands(at found: LogIndex, after index: LogIndex) {
        if found != index { broken(.lastAppliedIsWrong(seed: seed, index: index, found: found)) }
    }
}

/// Wraps the state machine under test and records its results.
final class ObservedMachine<Machine: StateMachine>: StateMachine {
    private let machine: Machine
    private let ledger: TrialLedger

    init(_ machine: Machine, _ ledger: TrialLedger) {
        self.machine = machine
        self.ledger = ledger
    }

    var lastApplied: LogIndex { machine.lastApplied }

    func apply(_ entry: RaftEntry) -> ByteSlice {
        let response = machine.apply(entry)
        ledger.stands(at: machine.lastApplied, after: entry.index)
        ledger.recordResult(response, to: entry.index)
        return response
    }

    func canApply(_ entry: RaftEntry) -> Bool { machine.canApply(entry) }

    func snapshot(lastIndex: LogIndex, lastTerm: Term) throws -> ByteSlice {
        do {
            return try machine.snapshot(lastIndex: lastIndex, lastTerm: lastTerm)
        } catch {
            ledger.broken(.snapshotFailed(seed: ledger.seed, reason: "\(error)"))
            throw error
        }
    }

    func restore(_ snapshot: ByteSlice, lastIndex: LogIndex, lastTerm: Term) throws {
        do {
            try machine.restore(snapshot, lastIndex: lastIndex, lastTerm: lastTerm)
        } catch {
            ledger.broken(.snapshotFailed(seed: ledger.seed, reason: "\(error)"))
            throw error
        }
        ledger.stands(at: machine.lastApplied, after: lastIndex)
    }
}
