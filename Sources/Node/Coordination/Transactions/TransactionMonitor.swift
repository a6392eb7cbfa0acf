import Coordinators
import KafkaProtocol
import NodeCore
import Platform

/// Turns the events of a node's transaction coordinators into metrics and log lines.
package final class TransactionMonitor: TransactionObserver, Sendable {
    /// A marker that fails this often has waited for longer than an election takes.
    private static let attemptsBeforeWarning = 25

    private let open: Gauge
    private let committed: Counter
    private let aborted: Counter
    private let timedOut: Counter
    private let markerRetries: Counter
    private let logger: Logger
    private let timeoutLimiter: LogLimiter
    private let warningLimiter: LogLimiter

    package init(in registry: MetricsRegistry, logger: Logger, clock: any Clock) {
        open = registry.gauge(
            "chronik_transactions_open",
            "Ongoing and prepared transactions that this node coordinates."
        )
        let name = "chronik_transactions_completed_total"
        let help = "Transactions that this node completed as their coordinator."
        committed = registry.counter(name, help, labels: ["outcome": "commit"])
        aborted = registry.counter(name, help, labels: ["outcome": "abort"])
        timedOut = registry.counter(
            "chronik_transactions_timed_out_total",
            "Transactions that this node aborted at their timeout."
        )
        markerRetries = registry.counter(
            "chronik_transaction_marker_retries_total",
            "Attempts to write a transaction's markers that had to be repeated."
        )
        self.logger = logger
        timeoutLimiter = LogLimiter(every: .seconds(10), clock: clock)
        warningLimiter = LogLimiter(every: .seconds(10), clock: clock)
    }

    package func openTransactionsChanged(by difference: Int) { open.add(difference) }

    package func record(_ event: TransactionEvent, id: String) {
        switch event {
        case .completed(let outcome): (outcome == .commit ? committed : aborted).increment()
        case .timedOut:
            CoverageMark.transactionTimedOut.hit()
            timedOut.increment()
            timeoutLimiter.limited { suppressed in
                logger.info(
                    "a transaction timed out and is aborted",
                    ["transactional-id": id, "suppressed": "\(suppressed)"]
                )
            }
        case .fenced: CoverageMark.transactionFenced.hit()
        case .resumed: CoverageMark.transactionResumed.hit()
        case .markerFailed(let partition, let code, let attempts):
            CoverageMark.markersRetried.hit()
            markerRetries.increment()
            guard attempts >= Self.attemptsBeforeWarning else { return }
            warningLimiter.limited { _ in
                logger.warning(
                    "a transaction cannot complete until its marker is written; check the partition",
                    ["transactional-id": id, "partition": "\(partition)", "error": "\(code)"]
                )
            }
        case .refused(let limit):
            warningLimiter.limited { _ in
                logger.warning(
                    "a transactional request exceeds a limit; raise the setting if that is intended",
                    ["transactional-id": id, "setting": Self.setting(of: limit)]
                )
            }
        case .producerIDRotated, .expired: break
        }
    }

    private static func setting(of limit: TransactionEvent.Limit) -> String {
        switch limit {
        case .ids: "transaction.max.ids"
        case .openTransactions: "transaction.max.open"
        case .partitions: "transaction.max.partitions"
        case .memory: "memory.bytes"
        }
    }
}
