import KafkaMessages

/// The result for one resource in the response of a configuration API.
protocol ConfigResult: Sendable {
    var resourceType: Int8 { get set }
    var resourceName: String { get set }
    var errorCode: Int16 { get set }
    var errorMessage: String? { get set }
    init()
}

extension ConfigResult {
    init(_ resource: ConfigResource.Name) {
        self.init()
        (resourceType, resourceName) = (resource.type, resource.name)
    }

    init(_ resource: ConfigResource.Name, code: Int16, message: String?) {
        self.init(resource)
        (errorCode, errorMessage) = (code, message)
    }
}

extension DescribeConfigsResponse.DescribeConfigsResult: ConfigResult {}
extension AlterConfigsResponse.AlterConfigsResourceResponse: ConfigResult {}
extension IncrementalAlterConfigsResponse.AlterConfigsResourceResponse: ConfigResult {}
