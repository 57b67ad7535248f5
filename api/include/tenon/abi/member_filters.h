/* What the connected members of a consumer group subscribe, for a feature that delivers messages.
 * Since 1.8. */
#ifndef TENON_ABI_MEMBER_FILTERS_H
#define TENON_ABI_MEMBER_FILTERS_H

/* A table of tenon_host_feature.config, whose name is "topic@group". It puts the type and the expression
 * of each filter that a member has for the topic, once. */
enum { TENON_CONFIG_FILTERS = 2 };

#endif
