import KafkaMessages

/// The part of a response that gives the outcome for one topic, group or other item.
package protocol ItemResult {
    var errorCode: Int16 { get }
    var errorMessage: String? { get }
}

extension AlterClientQuotasResponse.EntryData: ItemResult {}
extension AlterUserScramCredentialsResponse.AlterUserScramCredentialsResult: ItemResult {}
extension ConsumerGroupDescribeResponse.DescribedGroup: ItemResult {}
extension CreateAclsResponse.AclCreationResult: ItemResult {}
extension CreatePartitionsResponse.CreatePartitionsTopicResult: ItemResult {}
extension CreateTopicsResponse.CreatableTopicResult: ItemResult {}
extension DeleteAclsResponse.DeleteAclsFilterResult: ItemResult {}
extension DeleteShareGroupOffsetsResponse.DeleteShareGroupOffsetsResponseTopic: ItemResult {}
extension DeleteTopicsResponse.DeletableTopicResult: ItemResult {}
extension DescribeConfigsResponse.DescribeConfigsResult: ItemResult {}
extension DescribeProducersResponse.PartitionResponse: ItemResult {}
extension DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseGroup: ItemResult {}
extension IncrementalAlterConfigsResponse.AlterConfigsResourceResponse: ItemResult {}
extension ShareGroupDescribeResponse.DescribedGroup: ItemResult {}
extension StreamsGroupDescribeResponse.DescribedGroup: ItemResult {}
