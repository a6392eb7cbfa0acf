import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults

#if CHRONIK_PLANT
import Platform
#endif

/// Decides one request on the state of its transactional id, which is never a prepared one.
struct TransactionRules {
    enum Decision {
        case reply(TransactionReply)
        case exceeds(TransactionEvent.Limit)
        /// The reply follows once the new state is committed.
        case transition(TransactionMetadata, TransactionReply)
        /// The request is decided again once this abort is complete.
        case abortFirst(TransactionMetadata)
        /// The request is decided again with a `freshID`.
        case needsProducerID
    }

    let settings: TransactionSettings
    let timestamp: ClusterTime
    /// A producer id that was never used.
    var freshID: Int64?
    let mayCreateID: Bool
    let mayOpenTransaction: Bool

    /// Why a request is refused in every state.
    static func refusal(
        of request: TransactionRequest,
        id: String,
        settings: TransactionSettings
    ) -> ErrorCode? {
        guard !id.isEmpty, id.wireByteCount <= TransactionSettings.maxIDBytes else {
            return .invalidRequest
        }
        guard case .initialize(let timeout, _) = request else { return nil }
        return timeout > 0 && Milliseconds(timeout) <= settings.options.maxTimeout
            ? nil : .invalidTransactionTimeout
    }

    func decide(_ request: TransactionRequest, on metadata: TransactionMetadata?) -> Decision {
        guard let metadata else {
            guard case .initialize(let timeout, _) = request else {
                return .reply(TransactionReply(.invalidProducerIdMapping))
            }
            return create(timeout: timeout)
        }
        switch request {
        case .initialize(let timeout, let current):
            return initialize(metadata, timeout: timeout, current: current)
        case .add(let partitions, let producer, let spoken):
            return add(partitions, to: metadata, producer, spoken)
        case .end(let outcome, let producer, .original):
            return end(metadata, outcome, producer)
        case .end(let outcome, let producer, .epochPerTransaction):
            return endWithBump(metadata, outcome, producer)
        }
    }

    private func create(timeout: Int32) -> Decision {
        guard mayCreateID else { return .exceeds(.ids) }
        // The last eighth is kept for the transactions of the ids that exist.
        guard settings.idShare.admits(TransactionMetadata.baseBytes + settings.idShare.limit / 8),
            settings.producerShare.admits(1)
        else { return .exceeds(.memory) }
        guard let freshID else { return .needsProducerID }
        let metadata = TransactionMetadata(
            producer: ProducerIdentity(id: freshID, epoch: 0),
            previousProducerID: freshID,
            timeoutMilliseconds: timeout,
            updateTimestamp: timestamp
        )
        return .transition(metadata, TransactionReply(.none, producer: metadata.producer))
    }

    private func initialize(
        _ metadata: TransactionMetadata,
        timeout: Int32,
        current: ProducerIdentity?
    ) -> Decision {
        var next = metadata.initialized(timeoutMilliseconds: timeout, at: timestamp)
        if let current, current != metadata.producer {
            // Only a producer that knows the new epoch can have opened a transaction.
            guard metadata.succeeds(current), metadata.state != .ongoing else {
                return .reply(TransactionReply(.producerFenced))
            }
            // A retry, or the producer of a transaction that timed out: the bump has happened.
            next.previousProducerID = metadata.previousProducerID
            return .transition(next, TransactionReply(.none, producer: next.producer))
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .zombieKeepsEpoch, current == nil, metadata.state != .ongoing {
            return .transition(next, TransactionReply(.none, producer: next.producer))
        }
        #endif
        if metadata.state == .ongoing {
            guard var aborted = metadata.fenced(freshID: freshID, at: timestamp) else {
                return .needsProducerID
            }
            aborted.previousEpoch = current?.epoch
            return .abortFirst(aborted)
        }
        next.previousEpoch = current?.epoch
        if metadata.isEpochExhausted {
            guard let freshID else { return .needsProducerID }
            next.producer = ProducerIdentity(id: freshID, epoch: 0)
        } else {
            next.producer.epoch += 1
        }
        return .transition(next, TransactionReply(.none, producer: next.producer))
    }

    private func add(
        _ partitions: [TopicPartition],
        to metadata: TransactionMetadata,
        _ producer: ProducerIdentity,
        _ spoken: TransactionProtocol
    ) -> Decision {
        if let code = metadata.mismatch(with: producer) { return .reply(TransactionReply(code)) }
        let added = Array(Set(partitions.filter { !metadata.contains($0) }))
        if metadata.state == .ongoing && added.isEmpty { return .reply(TransactionReply(.none)) }
        guard
            metadata.partitions.count + added.count <= settings.options.maxPartitionsPerTransaction
        else {
            return .exceeds(.partitions)
        }
        guard mayOpenTransaction else { return .exceeds(.openTransactions) }
        return .transition(
            metadata.adding(added, in: spoken, at: timestamp),
            TransactionReply(.none)
        )
    }

    /// In the original protocol, a late request cannot be distinguished from that of the next
    /// transaction.
    private func end(
        _ metadata: TransactionMetadata,
        _ outcome: TransactionMarker.Outcome,
        _ producer: ProducerIdentity
    ) -> Decision {
        if let code = metadata.mismatch(with: producer) { return .reply(TransactionReply(code)) }
        guard metadata.state == .ongoing else {
            let isRetry = metadata.state.outcome == outcome
            return .reply(TransactionReply(isRetry ? .none : .invalidTxnState))
        }
        return prepare(metadata, outcome, in: .original)
    }

    /// KIP-890.
    ///
    /// | state | previous epoch (a retry) | current epoch |
    /// |---|---|---|
    /// | ongoing | fenced | ends the transaction |
    /// | empty | fenced | an abort raises the epoch; a commit is invalid |
    /// | complete | success for the same outcome; else a commit is fenced, an abort invalid | as when empty |
    private func endWithBump(
        _ metadata: TransactionMetadata,
        _ outcome: TransactionMarker.Outcome,
        _ producer: ProducerIdentity
    ) -> Decision {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .lateEndAccepted, metadata.state == .ongoing,
            metadata.producer.epoch - 1 == producer.epoch
        {
            return prepare(metadata, outcome, in: .epochPerTransaction)
        }
        #endif
        if let ended = metadata.state.outcome, metadata.transactionProtocol == .epochPerTransaction,
            metadata.succeeds(producer)
        {
            guard ended == outcome else {
                // A commit that lost against the timeout: applications recover only from being
                // fenced (KAFKA-20785).
                return .reply(
                    TransactionReply(ended == .abort ? .producerFenced : .invalidTxnState)
                )
            }
            return .reply(TransactionReply(.none, producer: metadata.producer))
        }
        if let code = metadata.mismatch(with: producer) { return .reply(TransactionReply(code)) }
        guard metadata.state == .ongoing || outcome == .abort else {
            return .reply(TransactionReply(.invalidTxnState))
        }
        return prepare(metadata, outcome, in: .epochPerTransaction)
    }

    private func prepare(
        _ metadata: TransactionMetadata,
        _ outcome: TransactionMarker.Outcome,
        in spoken: TransactionProtocol
    ) -> Decision {
        guard let next = metadata.prepared(outcome, in: spoken, freshID: freshID, at: timestamp)
        else { return .needsProducerID }
        let producer = spoken == .original ? nil : next.nextProducer
        return .transition(next, TransactionReply(.none, producer: producer))
    }
}
