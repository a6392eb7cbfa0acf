import Platform

/// A refusal or a failure under `/iceberg`, in the error model of Iceberg's REST catalog.
package struct CatalogError: Error {
    /// The first segment of the catalog's paths.
    package static let pathRoot = "iceberg"

    private let status: Int
    private let type: String
    private let message: String

    /// `type` names one of Iceberg's exceptions; by default it follows from the status.
    package init(_ status: Int, type: String? = nil, _ message: String) {
        (self.status, self.message) = (status, message)
        self.type = type ?? Self.type(of: status)
    }

    package var response: AdminResponse {
        let error: JSONValue = .object([
            "message": .string(message), "type": .string(type), "code": .integer(status),
        ])
        let response = AdminResponse.json(.object(["error": error]), status: status)
        return status == 405 ? response.adding("Allow", "GET, HEAD") : response
    }

    private static func type(of status: Int) -> String {
        switch status {
        case 401: "NotAuthorizedException"
        case 403: "ForbiddenException"
        case 404: "NotFoundException"
        case 405: "UnsupportedOperationException"
        case 503: "ServiceUnavailableException"
        case ..<500: "BadRequestException"
        default: "InternalServerError"
        }
    }
}
