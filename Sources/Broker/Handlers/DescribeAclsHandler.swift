import KafkaMessages
import KafkaProtocol

/// DescribeAcls: says that there is no access control, as a cluster without an authorizer does.
struct DescribeAclsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...3

    func handle(
        _ request: DescribeAclsRequest,
        _ context: RequestContext
    ) async -> DescribeAclsResponse? {
        var response = DescribeAclsResponse()
        response.errorCode = ErrorCode.securityDisabled.rawValue
        response.errorMessage = "this broker has no access control"
        return response
    }
}
