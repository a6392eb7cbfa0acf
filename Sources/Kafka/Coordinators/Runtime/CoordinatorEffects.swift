import Bytes
import KafkaProtocol

/// Names a request that waits for its reply.
package struct ReplyToken: Hashable, Sendable {
    package let rawValue: UInt64
    package init(_ rawValue: UInt64) { self.rawValue = rawValue }
}

/// A record of a coordinator's log; without a value it is a tombstone.
package struct CoordinatorRecord: Sendable, Equatable {
    package let key: ByteSlice
    package let value: ByteSlice?
    /// Data for which Kafka's formats have no field.
    package let headers: [Record.Header]

    package init(key: ByteSlice, value: ByteSlice?, headers: [Record.Header] = []) {
        self.key = key
        self.value = value
        self.headers = headers
    }

    package var byteCount: Int {
        headers.reduce(key.count + (value?.count ?? 0)) {
            $0 + $1.key.utf8.count + ($1.value?.count ?? 0)
        }
    }
}

/// Records to append to the shard's log; up to 16 MiB of them are one batch, and so atomic.
package struct CoordinatorWrite: Sendable {
    package enum Kind: Sendable, Equatable {
        /// Fails after a timeout, and may still be committed afterwards.
        case timed
        /// Finishes only once its records were replayed, or never will be under this leader.
        ///
        /// For decisions that are valid only on the state that the previous one left.
        case sequential
        /// Like `timed`, and part of a producer's transaction.
        ///
        /// With `addsPartition` the partition joins the transaction implicitly (KIP-890).
        case transactional(id: String, producer: ProducerIdentity, addsPartition: Bool)
    }

    package let id: UInt64
    package let records: [CoordinatorRecord]
    package let kind: Kind
}

/// The replies, writes and actions that a shard requests, in order.
package struct CoordinatorEffects<Reply: Sendable, Action: Sendable>: Sendable {
    package var replies: [(token: ReplyToken, reply: Reply)] = []
    /// The outcome of each goes to ``CoordinatorShard/appendFinished(_:_:now:)``.
    package var writes: [CoordinatorWrite] = []
    package var actions: [Action] = []

    package init() {}
}
