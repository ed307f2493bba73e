/* The host names of AWS services, which depend on the region's partition and the AWS_* variables. */
#include "server/s3/s3_private.h"

#include <strings.h>

struct partition {
    const char *regions; /* The prefix of the names of the partition's regions. */
    const char *domain;
    const char *dual_stack_domain; /* Only for STS. S3 inserts "dualstack." into its host name instead. */
};

static const struct partition *partition_of(slice region)
{
    static const struct partition partitions[] = {
        {"cn-", "amazonaws.com.cn", "api.amazonwebservices.com.cn"},
        {"eusc-", "amazonaws.eu", "api.amazonwebservices.eu"},
        {"us-iso-", "c2s.ic.gov", "api.aws.ic.gov"},
        {"us-isob-", "sc2s.sgov.gov", "api.aws.scloud"},
        {"eu-isoe-", "cloud.adc-e.uk", "api.cloud-aws.adc-e.uk"},
        {"us-isof-", "csp.hci.ic.gov", "api.aws.hci.ic.gov"},
        {"", "amazonaws.com", "api.aws"},
    };
    const struct partition *p = partitions;
    while (p->regions[0] != '\0' && !slice_starts(region, slice_str(p->regions)))
        p++;
    return p;
}

bool s3_env_variable_equals(const struct s3_config *c, const char *name, const char *value)
{
    slice text = s3_variable(c, name);
    return text.len > 0 && strcasecmp((const char *)text.ptr, value) == 0;
}

void s3_aws_host(const struct s3_config *c, enum s3_service service, char host[HTTP_HOST_MAX])
{
    const struct partition *p = partition_of(c->region);
    bool fips = s3_env_variable_equals(c, "AWS_USE_FIPS_ENDPOINT", "true");
    bool dual = s3_env_variable_equals(c, "AWS_USE_DUALSTACK_ENDPOINT", "true");
    /* In GovCloud the ordinary address of STS is the FIPS one. */
    if (service == S3_SERVICE_STS && !dual && slice_starts(c->region, SLICE_LIT("us-gov-")))
        fips = false;
    snprintf(host, HTTP_HOST_MAX, "%s%s.%s%.*s.%s", service == S3_SERVICE_STS ? "sts" : "s3",
             fips ? "-fips" : "", dual && service == S3_SERVICE_S3 ? "dualstack." : "", S3_TEXT(c->region),
             dual && service == S3_SERVICE_STS ? p->dual_stack_domain : p->domain);
}

slice s3_instance_metadata_url(const struct s3_config *c)
{
    static const char mode[] = "AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE";
    slice named = s3_variable(c, "AWS_EC2_METADATA_SERVICE_ENDPOINT");
    if (named.len > 0)
        return named;
    if (s3_env_variable_equals(c, mode, "IPv6"))
        return SLICE_LIT("http://[fd00:ec2::254]");
    return s3_variable(c, mode).len == 0 || s3_env_variable_equals(c, mode, "IPv4")
               ? SLICE_LIT("http://169.254.169.254")
               : SLICE_EMPTY;
}
