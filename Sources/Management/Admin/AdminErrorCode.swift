/// What a program compares to distinguish the errors of the admin and console APIs.
///
/// The raw values are public, in `console/openapi.json` and `docs/reference/admin.md`.
package enum AdminErrorCode: String, CaseIterable, Sendable {
    case invalidRequest = "invalid_request"
    case unauthenticated
    case forbidden
    case notFound = "not_found"
    /// The node lacks the route, rather than what the path names.
    case unknownRoute = "unknown_route"
    case methodNotAllowed = "method_not_allowed"
    case conflict
    case tooLarge = "too_large"
    case unsupportedMediaType = "unsupported_media_type"
    case tooManyRequests = "too_many_requests"
    case internalError = "internal_error"
    case badGateway = "bad_gateway"
    case unavailable
    /// A node cannot be removed until its replicas that are kept for undo have moved.
    case keptReplicasMoving = "kept_replicas_moving"
    case timedOut = "timed_out"

    /// The code of an error that has no more specific one.
    init(status: Int) {
        self =
            switch status {
            case 401: .unauthenticated
            case 403: .forbidden
            case 404: .notFound
            case 405: .methodNotAllowed
            case 409: .conflict
            case 413: .tooLarge
            case 415: .unsupportedMediaType
            case 429: .tooManyRequests
            case 502: .badGateway
            case 503: .unavailable
            case 504: .timedOut
            case ..<500: .invalidRequest
            default: .internalError
            }
    }
}
