import NodeCore
import RecordAPIs
import ServerDefaults

extension SupportedAPIs {
    static let shareAPIs: [API] = [
        API {
            ShareFetchHandler(
                requests: $0.shareRequests,
                maxBytes: $0.settings.options.fetchMaxBytes
            )
        },
        API { ShareAcknowledgeHandler(requests: $0.shareRequests) },
    ]

    private var shareRequests: ShareRequests {
        ShareRequests(cache: cache, service: shares, gate: gate)
    }
}
