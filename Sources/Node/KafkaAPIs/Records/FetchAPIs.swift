import NodeCore
import RecordAPIs

extension SupportedAPIs {
    static let fetchAPIs: [API] = [
        API { FetchHandler(cache: $0.cache, sessions: $0.sessions, settings: $0.settings) },
        API { ListOffsetsHandler(cache: $0.cache, hasObjectStore: $0.hasObjectStore) },
        API { OffsetForLeaderEpochHandler(cache: $0.cache) },
        API { DeleteRecordsHandler(cache: $0.cache) },
    ]
}
