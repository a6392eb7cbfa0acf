import ClientWorkarounds
import RecordAPIs

extension SupportedAPIs {
    static let transactionAPIs: [API] = [
        API { DescribeProducersHandler(cache: $0.cache) },
        API {
            InitProducerIdHandler(
                metadata: $0.metadata,
                transactions: $0.transactions,
                levels: $0.levels
            )
        },
        API { DescribeTransactionsHandler(transactions: $0.transactions) },
        API { ListTransactionsHandler(transactions: $0.transactions, clock: $0.clusterClock) },
        API { AddPartitionsToTxnHandler(cache: $0.cache, transactions: $0.transactions) },
        API {
            AddOffsetsToTxnHandler(
                cache: $0.cache,
                transactions: $0.transactions,
                creator: $0.creator,
                stalls: $0.workarounds.transactions
            )
        },
        API { EndTxnHandler(transactions: $0.transactions, stalls: $0.workarounds.transactions) },
        API { TxnOffsetCommitHandler(cache: $0.cache, groups: $0.groups, levels: $0.levels) },
        API { WriteTxnMarkersHandler(cache: $0.cache) },
    ]
}
