import NodeCore
import RecordAPIs

extension SupportedAPIs {
    static let shareAPIs: [API] = [
        API { ShareFetchHandler(requests: $0.shareRequests, maxBytes: $0.settings.fetchMaxBytes) },
        API { ShareAcknowledgeHandler(requests: $0.shareRequests) },
    ]

    private var shareRequests: ShareRequests {
        ShareRequests(cache: cache, service: shares, gate: gate)
    }
}
